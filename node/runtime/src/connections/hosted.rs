//! Client settings for hosted instances.

use std::collections::BTreeSet;
use std::sync::Arc;

use causeway_alibaba::Instance as Api;
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{AlibabaVersion, InstanceSpec};
use causeway_replication::namespace::within;
use causeway_replication::request_error::code_of;
use causeway_rocketmq::{ClientSettings, Hosted};

use super::{ClientPool, Error, ReadFrom, credentials};

impl ClientPool {
    pub(super) fn apply_hosted(&self, spec: &InstanceSpec, settings: &mut ClientSettings) -> Result<(), Error> {
        if let Some(hosted) = &spec.extensions.hosted {
            settings.consumer_group = within(spec, &hosted.own_group);
            settings.producer_group.clone_from(&settings.consumer_group);
            let full = |names: &BTreeSet<String>| names.iter().map(|name| within(spec, name)).collect();
            let groups = hosted.groups.iter().map(|(group, topics)| (within(spec, group), full(topics))).collect();
            settings.hosted = Some(Arc::new(Hosted { topics: full(&hosted.topics), groups }));
        }
        let Some(alibaba) = &spec.extensions.alibaba else { return Ok(()) };
        if settings.hosted.is_some() {
            settings.management = Some(api(spec, spec.namespace(), settings)?.into_management());
        }
        if alibaba.version() == AlibabaVersion::Five {
            let find = |account| credentials::find(&self.secrets, &spec.name, &account);
            let found = alibaba.account.clone().map(Into::into).map(find).transpose()?;
            settings.credentials = found.map(|(credentials, _)| credentials.into());
        }
        Ok(())
    }

    /// The API of an instance of Alibaba Cloud that is being registered, and the settings that it connects with. Its
    /// names are without a namespace.
    ///
    /// # Errors
    /// [`Error`], whose code says what to repair.
    pub fn alibaba(&self, spec: &InstanceSpec) -> Result<(Api, ClientSettings), Error> {
        let plain = InstanceSpec { extensions: Default::default(), ..spec.clone() };
        let settings = self.settings(&plain, ReadFrom::Master)?;
        Ok((api(spec, None, &settings)?, settings))
    }
}

fn api(spec: &InstanceSpec, namespace: Option<&str>, settings: &ClientSettings) -> Result<Api, Error> {
    let failed = |code, reason| Error::Settings { instance: spec.name.clone(), reason, code };
    let known = spec.extensions.alibaba.as_ref().zip(settings.credentials.clone());
    let (alibaba, credentials) = known.ok_or_else(|| failed(ErrorCode::InvalidRequest, "it has no key".to_owned()))?;
    Api::new(alibaba, namespace, credentials, settings).map_err(|error| failed(code_of(&error), error.to_string()))
}
