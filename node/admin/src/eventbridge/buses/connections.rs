//! Actions for connections and API destinations.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_api::bus_rule::{ParameterSettings, PutConnection, PutDestination};
use causeway_bus::credentials::masked_url;
use causeway_bus::settings::{shown_destination, shown_parameters};
use causeway_core::bus::{ConnectionSpec, DestinationSpec, Object, ObjectId, Setting, Stored, same_key};
use causeway_core::name::Name;
use causeway_core::state::State;
use serde_json::{Map, Value, json};

use super::members::{Members, annotation, kept};
use super::{conflict, refused};
use crate::buses::objects::store;
use crate::eventbridge::actions::{Action, Answer};
use crate::eventbridge::fault::Fault;
use crate::eventbridge::model::without_nulls;
use crate::eventbridge::paging::page;

/// The lists of further parameters of a token request, and the prefixes of their names here.
const TOKEN_LISTS: [(&str, &str); 3] = [
    ("BodyParameters", "token_body."),
    ("HeaderParameters", "token_header."),
    ("QueryStringParameters", "token_query."),
];
const TOKEN_PARAMETERS: &str = "OAuthHttpParameters";

type Constants = BTreeMap<String, ParameterSettings>;

impl Action<'_> {
    fn connection<'v>(&self, view: &'v State) -> Result<&'v Stored<ConnectionSpec>, Fault> {
        let name = self.parameters.required("ConnectionName")?;
        let found = Name::long(name).ok().and_then(|name| view.catalog.connections.get(&name));
        found.ok_or_else(|| conflict("ConnectionNotExist", format!("The connection [{name}] does not exist.")))
    }

    pub(super) async fn put_connection(&self, is_new: bool) -> Answer {
        let (view, name) = (self.state(), self.parameters.required("ConnectionName")?);
        let before = match self.connection(&view) {
            Ok(_) if is_new => {
                return Err(conflict("ConnectionAlreadyExist", format!("The connection [{name}] already exists.")));
            }
            Err(_) if is_new => None,
            before => Some(before?),
        };
        let network = self.parameters.json_object("NetworkParameters")?;
        let network = Members(&network).only(&["NetworkType", "VpcId", "VswitcheId", "SecurityGroupId"]);
        let mut sent = Map::from_iter([("NetworkParameters".to_owned(), Value::Object(network))]);
        let mut parameters = credentials(Members(&self.parameters.json_object("AuthParameters")?), &mut sent)?;
        let more = self.parameters.json_object("Parameters")?;
        for key in more.as_object().into_iter().flat_map(Map::keys) {
            parameters.extend(Members(&more).text(key).map(|value| (key.clone(), ParameterSettings::Constant(value))));
        }
        let kind = self
            .parameters
            .text("Type")
            .or(before.map(|before| before.spec.kind.as_str()))
            .unwrap_or("http")
            .to_owned();
        let description = self.parameters.text("Description").unwrap_or_default().to_owned();
        let request = PutConnection { name: name.to_owned(), kind, description, parameters };
        let spec = self.checker(&view).connection(&request).map_err(|faults| refused("Connection", &faults))?;
        let spec = ConnectionSpec { annotation: annotation(sent)?, ..spec };
        store(self.site, self.who, Object::Connection(Arc::new(spec)), before.map(|before| before.version)).await?;
        Ok(is_new.then(|| json!({ "ConnectionName": name })))
    }

    pub(super) fn get_connection(&self) -> Answer {
        Ok(Some(json!({ "Connections": [connection(self.connection(&self.state())?)] })))
    }

    pub(super) fn list_connections(&self) -> Answer {
        let is = |parameter, kind: &str| self.parameters.text(parameter).map(|named| named.eq_ignore_ascii_case(kind));
        let view = self.state();
        let wanted = view.catalog.connections.values().filter(|each| {
            is("Type", &each.spec.kind) != Some(false) && is("ExcludeType", &each.spec.kind) != Some(true)
        });
        let listed = wanted.map(|each| (each.spec.name.to_string(), connection(each))).collect();
        Ok(Some(page(self.parameters, "ConnectionNamePrefix", "Connections", listed)?))
    }

    pub(super) async fn delete_connection(&self) -> Answer {
        let view = self.state();
        let id = ObjectId::Connection(self.connection(&view)?.spec.name.clone());
        if let Some(user) = view.catalog.users_of(&id).next() {
            return Err(conflict("ConnectionBoundApiDestination", format!("The connection is used by {user}.")));
        }
        self.remove(id).await?;
        Ok(None)
    }

    fn destination<'v>(&self, view: &'v State) -> Result<&'v Stored<DestinationSpec>, Fault> {
        let name = self.parameters.required("ApiDestinationName")?;
        let found = Name::long(name).ok().and_then(|name| view.catalog.destinations.get(&name));
        found.ok_or_else(|| conflict("ApiDestinationNotExist", format!("The API destination [{name}] does not exist.")))
    }

    /// A change keeps what it does not name.
    pub(super) async fn put_destination(&self, is_new: bool) -> Answer {
        let (view, name) = (self.state(), self.parameters.required("ApiDestinationName")?);
        let stored = match self.destination(&view) {
            Ok(_) if is_new => {
                return Err(conflict(
                    "ApiDestinationAlreadyExist",
                    format!("The API destination [{name}] already exists."),
                ));
            }
            Err(_) if is_new => None,
            before => Some(before?),
        };
        let (before, http) =
            (stored.map(|stored| shown_destination(&stored.spec)), self.parameters.json_object("HttpApiParameters")?);
        if is_new && Members(&http).is_empty() {
            return Err(conflict("HttpApiParametersIsNull", "HttpApiParameters is mandatory.".to_owned()));
        }
        let url = Members(&http).text("Endpoint").or_else(|| before.as_ref().map(|before| before.url.clone()));
        let connection = match (self.parameters.text("ConnectionName"), &before) {
            (None, Some(before)) => before.connection.clone(),
            _ => Some(self.connection(&view)?.spec.name.to_string()),
        };
        let request = PutDestination {
            name: name.to_owned(),
            description: self
                .parameters
                .text("Description")
                .or(before.as_ref().map(|before| before.description.as_str()))
                .unwrap_or_default()
                .to_owned(),
            url: url
                .ok_or_else(|| conflict("EndpointIsBlank", "HttpApiParameters.Endpoint is mandatory.".to_owned()))?,
            method: Members(&http)
                .text("Method")
                .or(before.map(|before| before.method))
                .unwrap_or_else(|| "POST".to_owned()),
            connection,
        };
        let spec = self.checker(&view).destination(&request).map_err(|faults| refused("ApiDestination", &faults))?;
        store(self.site, self.who, Object::Destination(Arc::new(spec)), stored.map(|stored| stored.version)).await?;
        Ok(Some(json!({ "ApiDestinationName": name })))
    }

    pub(super) fn get_destination(&self) -> Answer {
        Ok(Some(destination(self.destination(&self.state())?)))
    }

    pub(super) fn list_destinations(&self) -> Answer {
        let (view, connection) = (self.state(), self.parameters.text("ConnectionName"));
        let wanted = view
            .catalog
            .destinations
            .values()
            .filter(|each| connection.is_none() || each.spec.connection.as_ref().map(Name::as_str) == connection);
        let listed = wanted.map(|each| (each.spec.name.to_string(), destination(each))).collect();
        Ok(Some(page(self.parameters, "ApiDestinationNamePrefix", "ApiDestinations", listed)?))
    }

    pub(super) async fn delete_destination(&self) -> Answer {
        let name = self.destination(&self.state())?.spec.name.clone();
        self.remove(ObjectId::Destination(name)).await?;
        Ok(None)
    }
}

/// Converts `AuthParameters`. Adds the further parameters of a token request to `sent`, without their secrets.
fn credentials(auth: Members<'_>, sent: &mut Map<String, Value>) -> Result<Constants, Fault> {
    let (basic, key, oauth) =
        (auth.object("BasicAuthParameters"), auth.object("ApiKeyAuthParameters"), auth.object("OAuthParameters"));
    let client = oauth.object("ClientParameters");
    let (code, required) = match auth.text("AuthorizationType").unwrap_or_default().to_ascii_uppercase().as_str() {
        "" | "NONE" | "NO_AUTH" => return Ok(Constants::new()),
        "BASIC_AUTH" | "BASIC" => {
            ("BasicRequiredParameterIsEmpty", vec![("username", basic, "Username"), ("password", basic, "Password")])
        }
        "API_KEY_AUTH" => (
            "ApiKeyRequiredParameterIsEmpty",
            vec![("api_key_name", key, "ApiKeyName"), ("api_key_value", key, "ApiKeyValue")],
        ),
        "OAUTH_AUTH" => (
            "OAuthRequiredParameterIsEmpty",
            vec![
                ("token_url", oauth, "AuthorizationEndpoint"),
                ("client_id", client, "ClientID"),
                ("client_secret", client, "ClientSecret"),
            ],
        ),
        _ => {
            return Err(conflict(
                "RequestParameterInvalid",
                "AuthorizationType: write BASIC_AUTH, API_KEY_AUTH or OAUTH_AUTH".to_owned(),
            ));
        }
    };
    let mut constants = Vec::new();
    for (name, object, member) in required {
        constants.push((
            name.to_owned(),
            object.text(member).ok_or_else(|| conflict(code, format!("{member} is mandatory.")))?,
        ));
    }
    if code.starts_with("OAuth") {
        constants.extend(oauth.text("HttpMethod").map(|method| ("token_method".to_owned(), method)));
        let mut lists = Map::new();
        for (list, prefix) in TOKEN_LISTS {
            let mut shown = Vec::new();
            for (each, key) in
                oauth.object(TOKEN_PARAMETERS).list(list).filter_map(|each| Some((each, each.text("Key")?)))
            {
                let (value, mut members) =
                    (each.text("Value").unwrap_or_default(), each.only(&["Key", "Value", "IsValueSecret"]));
                let is_secret = each.text("IsValueSecret").is_some_and(|secret| secret.eq_ignore_ascii_case("true"));
                if is_secret && !value.starts_with(Setting::SECRET_PREFIX) {
                    members.insert("Value".to_owned(), json!(Setting::MASK));
                }
                constants.push((format!("{prefix}{key}"), value));
                shown.push(members);
            }
            lists.extend((!shown.is_empty()).then(|| (list.to_owned(), json!(shown))));
        }
        sent.extend((!lists.is_empty()).then(|| (TOKEN_PARAMETERS.to_owned(), Value::Object(lists))));
    }
    Ok(constants.into_iter().map(|(name, value)| (name, ParameterSettings::Constant(value))).collect())
}

fn connection(stored: &Stored<ConnectionSpec>) -> Value {
    let (spec, mut sent) = (&stored.spec, kept(stored.spec.annotation.as_ref()));
    let text = |name| {
        spec.parameters
            .iter()
            .find(|each| same_key(&each.key, name))
            .and_then(|each| each.value.as_ref())
            .map(Setting::to_string)
    };
    let auth = if text("token_url").is_some() {
        json!({ "AuthorizationType": "OAUTH_AUTH", "OAuthParameters": {
            "AuthorizationEndpoint": text("token_url").map(masked_url), "HttpMethod": text("token_method"), TOKEN_PARAMETERS: sent.remove(TOKEN_PARAMETERS),
            "ClientParameters": { "ClientID": text("client_id"), "ClientSecret": text("client_secret") },
        } })
    } else if text("api_key_name").is_some() {
        json!({ "AuthorizationType": "API_KEY_AUTH", "ApiKeyAuthParameters": { "ApiKeyName": text("api_key_name"), "ApiKeyValue": text("api_key_value") } })
    } else if text("username").is_some() {
        json!({ "AuthorizationType": "BASIC_AUTH", "BasicAuthParameters": { "Username": text("username"), "Password": text("password") } })
    } else {
        Value::Null
    };
    let parameters = (spec.kind != "http").then(|| shown_parameters(&spec.kind, &spec.parameters));
    without_nulls(json!({
        "ConnectionName": spec.name, "Description": spec.description, "Id": stored.created_at, "GmtCreate": stored.created_at,
        "Type": if spec.kind == "http" { "Http" } else { &spec.kind }, "AuthParameters": auth, "Parameters": parameters,
        "NetworkParameters": sent.remove("NetworkParameters").unwrap_or_else(|| json!({ "NetworkType": "PublicNetwork" })),
    }))
}

fn destination(stored: &Stored<DestinationSpec>) -> Value {
    let PutDestination { name, description, url, method, connection } = shown_destination(&stored.spec);
    json!({
        "ApiDestinationName": name, "ConnectionName": connection, "Description": description, "GmtCreate": stored.created_at,
        "HttpApiParameters": { "Endpoint": url, "Method": method },
    })
}
