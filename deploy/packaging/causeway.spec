# Packs the files that deploy/package has laid out, without changing them.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _buildhost causeway
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: causeway
Version: %{causeway_version}
Release: %{causeway_revision}
Summary: %{causeway_summary}
License: Apache-2.0
AutoReqProv: no
Requires: systemd >= 239
Requires(post): systemd

%description
%{causeway_summary}.

%install
cp -a %{tree}/. %{buildroot}

%post -f %{scripts}/installed

%preun
[ "$1" = 0 ] || exit 0
%include %{scripts}/removing

%files
%defattr(-,root,root,-)
%dir /etc/causeway
%config(noreplace) /etc/causeway/causeway.toml
/usr/bin/causeway
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/causeway.conf
/usr/lib/tmpfiles.d/causeway.conf
/usr/share/causeway
%dir /usr/share/doc/causeway
%license /usr/share/doc/causeway/copyright
