// Fields for the parameters of targets and connections. The node says which types there are, and what each takes.

import { get } from "./api.js";
import { t } from "./texts.js";

const LABELS = {
  access_key: t("Access key"),
  action: t("Bulk action"),
  address: t("Address"),
  addressing: t("Bucket in the path or the host"),
  api_key_name: t("Header of the API key"),
  api_key_value: t("API key"),
  arguments: t("Arguments as a JSON array"),
  array: t("Send batches as JSON arrays"),
  batch_milliseconds: t("Wait for a full batch, in milliseconds"),
  batch_size: t("Events in a batch, at most"),
  body: t("Body"),
  bootstrap_servers: t("Bootstrap servers"),
  bucket: t("Bucket"),
  bus: t("Bus"),
  ca_certificate: t("Certificate of the authority"),
  changes: t("Change records in place of a statement"),
  client_certificate: t("Client certificate"),
  client_id: t("OAuth client id"),
  client_key: t("Key of the client certificate"),
  client_secret: t("OAuth client secret"),
  command: t("Command"),
  compression: t("Compression"),
  connection: t("Connection"),
  database: t("Database"),
  delete_on_null: t("Delete the document when the body is null"),
  destination: t("API destination"),
  document_id: t("Document id"),
  dynamic_topic: t("Topic of each event"),
  exchange: t("Exchange"),
  final_statuses: t("Statuses that are not retried"),
  headers: t("Headers"),
  index: t("Index"),
  instance: t("Instance"),
  key: t("Key"),
  keys: t("Keys"),
  maximum_retries: t("Retries, at most"),
  maximum_retry_seconds: t("Retry for at most so many seconds"),
  message_id: t("Message id"),
  method: t("Method"),
  mirror: t("Copy whole messages or records"),
  mode: t("CloudEvents mode"),
  once: t("Write each event once"),
  order_by: t("Key that is kept in order"),
  partition: t("Partition"),
  password: t("Password"),
  properties: t("Properties"),
  proxy: t("HTTP proxy"),
  proxy_password: t("Password at the proxy"),
  proxy_username: t("User at the proxy"),
  query: t("Query parameters"),
  queue: t("Queue"),
  region: t("Region"),
  routing_key: t("Routing key"),
  sasl_mechanism: t("SASL mechanism"),
  secret_key: t("Secret key"),
  security_protocol: t("Security protocol"),
  session_token: t("Session token"),
  sharding_key: t("Sharding key"),
  statement: t("SQL statement"),
  table: t("Table for all change records"),
  tags: t("Tags"),
  text: t("Text"),
  timeout_seconds: t("Timeout in seconds"),
  timestamp: t("Timestamp"),
  tls: t("Use TLS"),
  token: t("Token"),
  token_authentication: t("Place of the OAuth credentials"),
  token_method: t("Method of the token request"),
  token_url: t("OAuth token address"),
  topic: t("Topic"),
  url: t("Address"),
  username: t("User"),
  vhost: t("Virtual host"),
};

// Parameters that few targets need.
const RARE =
  /^(ca_certificate|token|api_key|client_|method|headers|query|sasl_|security_|addressing|message_id|sharding_key|properties|tls|proxy|session_|batch_|time|partition|delete_|order_|maximum_|dynamic_|compression)/;

// Types and parameters are stored as they were written: by any alias, in any case.
const plain = (name) => name.toLowerCase().replace(/[^a-z0-9.]/g, "");
const isCalled = ({ name, aliases }, written) => [name, ...aliases].map(plain).includes(plain(written));

function kindOf(parameter, value) {
  // A value that is sealed as a whole stays so when it is replaced.
  if (parameter.is_secret || value === "******") return "secret";
  if (parameter.is_per_event || typeof value === "object") return "rule";
  if (parameter.choices.length > 0) return "select";
  return parameter.name.endsWith("_certificate") ? "area" : "text";
}

// The choice of a type, and a field for each parameter that is shown while a type with it is chosen.
export async function typeFields(isWanted, existing) {
  const isOffered = (type) =>
    existing ? isCalled(type, existing.type) : type.is_built && type.parameters.some(isWanted);
  const types = (await get("/v1/target-types")).items.filter(isOffered);
  const key = (parameter) =>
    Object.keys(existing?.parameters ?? {}).find((written) => isCalled(parameter, written)) ?? parameter.name;
  const connectionKey = (type) => type.parameters.filter(({ name }) => name === "connection").map(key)[0];
  const fields = types.flatMap((type) =>
    type.parameters
      .filter((parameter) => isWanted(parameter) && !parameter.name.endsWith("."))
      .map((parameter) => ({
        path: ["parameters", key(parameter)],
        label: LABELS[parameter.name] ?? parameter.name,
        required: parameter.is_required,
        options: [["", parameter.is_required ? "" : t("Default")], ...parameter.choices],
        written: parameter.is_secret ? undefined : (secret) => ({ secret }),
        kind: kindOf(parameter, existing?.parameters?.[key(parameter)]),
        short: true,
        unset: parameter.is_required ? "" : t("Default"),
        hint:
          ["url", "address", "bootstrap_servers"].includes(parameter.name) &&
          t("It must be on the allow-list: see Event buses, Connections and allow-list."),
        more: RARE.test(parameter.name) || (type.name === "http" && !["url", "body"].includes(parameter.name)),
        when: (value) =>
          isCalled(type, value.type) && !(parameter.is_shared && value.parameters?.[connectionKey(type)]),
      })),
  );
  return [
    {
      path: "type",
      label: t("Type"),
      kind: "select",
      options: types.map((type) => type.name),
      fixed: Boolean(existing),
    },
    ...fields,
  ];
}
