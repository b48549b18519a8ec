# Installs the tools of the tests and checks. Sourced by `tests/run` and the scripts in `.ci`.

cache="${CAUSEWAY_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/causeway}"

die() { printf '%s\n' "$@" >&2; exit 1; }
step() { printf '\n== %s (%s s since start)\n' "$1" "$SECONDS"; }

# Installs the Debian packages of missing programs. Each argument is PROGRAM:PACKAGE, or PATH:PACKAGE.
debian() {
    local wanted missing=() sudo=()
    for wanted in "$@"; do
        PATH="$PATH:/usr/sbin" command -v "${wanted%:*}" >/dev/null || [[ -d ${wanted%:*} ]] || missing+=("${wanted#*:}")
    done
    ((${#missing[@]})) || return 0
    ((EUID == 0)) || sudo=(sudo)
    echo "installing ${missing[*]}"
    {
        "${sudo[@]}" apt-get -qq update &&
            "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${missing[@]}"
    } >/dev/null || die "these Debian packages are missing; install them, or those of your system: ${missing[*]}"
}

# Ends unless these programs are recent enough. Each argument is PROGRAM:VERSION.
require() {
    local wanted program option found old=()
    for wanted in "$@"; do
        program=${wanted%:*} option=--version
        [[ $program != go ]] || option=version
        found=$("$program" "$option" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | sed -n 1p) || found=
        printf '%s\n' "${wanted#*:}" "$found" | sort --version-sort --check=quiet ||
            old+=("$program ${wanted#*:} or later is needed (found: ${found:-none}); install it, and put it on the PATH")
    done
    ((${#old[@]} == 0)) || die "${old[@]}"
}

# Puts a version ($2) of a cargo subcommand ($1) on the PATH: built by conda-forge if there is micromamba, else here.
cargo_tool() {
    local folder="$cache/$1-$2"
    if ! [[ -x $folder/bin/$1 ]]; then
        rm -rf "$folder"
        if command -v micromamba >/dev/null; then
            micromamba create --quiet --yes --prefix "$folder" --channel conda-forge "$1=$2"
        else
            RUSTC_WORKSPACE_WRAPPER='' cargo install --locked --root "$folder" --version "$2" "$1"
        fi
    fi
    PATH="$folder/bin:$PATH"
}

use_nextest() { cargo_tool cargo-nextest 0.9.132; }
