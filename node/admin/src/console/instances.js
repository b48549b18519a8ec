// Instances: add, probe, test, edit.

import { list, may, mayAll, names, path, read, send } from "./api.js";
import { decideBroker } from "./brokers.js";
import { change, dialog, prepared, remove, saving } from "./change.js";
import { el, put, update } from "./elements.js";
import { Form, submitting } from "./form.js";
import * as format from "./format.js";
import { actionColumn, actions, aside, button, code, fill, findings, heading, link, notice, table } from "./parts.js";
import { t } from "./texts.js";

const SECRETS = ["access_key", "secret", "security_token"];

export default async function show(page) {
  const node = el("div", { class: "stack" });
  const add = prepared(() => editInstance());
  const intro = t("An instance is one RocketMQ cluster, and how to connect to it.");
  put(page.root, heading(t("Instances"), intro, mayAll("admin") && button(t("Add instance"), add, "primary")), node);
  const connection = ({ rocketmq }) => [
    code(rocketmq.name_servers.join(", ")),
    aside(
      format.joined(
        rocketmq.alibaba?.instance_id ?? (rocketmq.hosted && t("hosted")),
        rocketmq.protocol === "grpc" && "gRPC",
        rocketmq.tls && "TLS",
        (rocketmq.access_key || rocketmq.credentials) && t("with credentials"),
        rocketmq.network,
      ),
    ),
  ];
  const columns = [
    [t("Instance"), ({ name }) => name],
    [t("Region"), ({ region }) => region],
    [t("Name servers"), connection],
    [t("Streams"), ({ name, streams }) => link(`/streams?search=${name}/`, format.streams(streams.length)), "number"],
    may("operator") &&
      actionColumn(({ name }) => [
        button(t("Test"), () => testing(name), "quiet", name),
        el("a", { href: `#/messages?instance=${name}`, "aria-label": `${t("Messages")} ${name}` }, t("Messages")),
        mayAll("admin") && [
          button(
            t("Edit"),
            prepared(() => editInstance(name)),
            "quiet",
            name,
          ),
          button(t("Identify a broker"), () => decideBroker(name), "quiet", name),
          button(t("Delete"), () => remove(t("Delete instance {}", name), path`/v1/instances/${name}`), "quiet", name),
        ],
      ]),
  ];
  await page.load(async () => {
    const instances = await list("/v1/instances");
    const note = ({ signs_with: signs }) => signs?.error && notice("blocked", signs.error.message);
    const isUnused = instances.length >= 2 && may("operator") && instances.every(({ streams }) => streams.length === 0);
    const next =
      isUnused &&
      notice(
        "ok",
        el("p", {}, t("Next, copy one topic with a stream, or all topics with a link.")),
        actions(link("/streams/-/new", t("New stream"), "button"), link("/links?add=1", t("New link"), "button")),
      );
    update(
      node,
      table(columns, instances, { none: t("No instance yet. Add one to copy from, and one to copy to."), note }),
      next,
    );
  });
  if (page.query.add) add();
  page.remember({});
}

// Tests an instance at once, and again with a topic if the user names one.
function testing(name) {
  const [body, close] = dialog(t("Test of {}", name));
  const result = el("div", { class: "stack" });
  const form = new Form([
    { path: "topic", label: t("Topic to try"), required: true },
    { path: "round_trip", label: t("Store three messages there, and read them back"), kind: "check" },
  ]);
  const run = (query) => fill(result, t("Asking the instance …"), () => test(name, query));
  const again = el("button", { type: "submit" }, t("Test with this topic"));
  const leave = button(t("Close"), close);
  put(
    body,
    result,
    submitting(() => run(form.read()), {}, form.node, actions(again, leave)),
  );
  leave.focus();
  run();
}

async function test(name, query) {
  const {
    passed,
    findings: found,
    capabilities,
  } = await send({ method: "POST", to: path`/v1/instances/${name}:test`, query });
  const limits = capabilities.filter(({ verdict }) => verdict === "failed");
  const returned = capabilities.some(({ capability, verdict }) => capability === "send" && verdict === "ok");
  return [
    notice(passed ? "ok" : "failed", passed ? t("{} passed the test.", name) : t("{} failed the test.", name)),
    findings(found),
    returned && el("p", {}, t("A message was stored and read back.")),
    limits.length > 0 && [
      el("p", {}, t("Causeway has fewer rights there than an administrator:")),
      el(
        "ul",
        {},
        limits.map(({ consequence }) => el("li", {}, consequence)),
      ),
    ],
  ];
}

async function existingInstance(name) {
  const to = path`/v1/instances/${name}`;
  const {
    answer: { region, rocketmq },
    version,
  } = await read({ to });
  for (const key of SECRETS) rocketmq[key] = rocketmq[key] ? { kept: {} } : undefined;
  return { to, version, value: { name, region, rocketmq } };
}

// A secret is sealed, unless it is given as the place where each node finds it.
export function secretInput(text) {
  const [, place, name] = /^(env|file):(.+)$/.exec(text) ?? [];
  return place ? { [place]: name } : { value: text };
}

export async function editInstance(name) {
  const [networks, existing] = await Promise.all([names("/v1/networks"), name && existingInstance(name)]);
  const secret = (key, label, rest) => ({
    path: `rocketmq.${key}`,
    label,
    kind: "secret",
    written: secretInput,
    ...rest,
  });
  const hasTls = (value) => value.rocketmq?.tls?.certificate_authority_file;
  const hasId = (value) => value.rocketmq?.alibaba?.instance_id;
  const needsNames = (value) => value.rocketmq?.hosted?.own_group && !hasId(value);
  change({
    title: existing ? t("Edit instance {}", name) : t("Add instance"),
    confirm: existing ? t("Save") : t("Add instance"),
    value: existing?.value,
    fields: [
      { path: "name", label: t("Name"), required: true, fixed: Boolean(existing), example: "qingdao" },
      {
        path: "region",
        label: t("Region"),
        required: true,
        example: "qingdao",
        hint: t("Where it runs. Nodes of the same region work with it."),
      },
      {
        path: "rocketmq.name_servers",
        label: t("Name servers"),
        kind: "list",
        example: "10.0.0.5:9876, 10.0.0.6:9876",
        hint: t("Or the address of a proxy. If you are not sure what it is, probe it."),
      },
      {
        path: "rocketmq.alibaba.instance_id",
        label: t("Or the id of an instance of Alibaba Cloud"),
        example: "rmq-cn-abc123",
        hint: t("With the region of the cloud, and the AccessKey of its account."),
      },
      secret("access_key", t("Access key"), { hint: t("Only if the instance has access control.") }),
      secret("secret", t("Secret key"), { hint: t("It is sealed and never shown. Or write env:NAME or file:/path.") }),
      secret("security_token", t("Security token"), { more: true }),
      {
        path: "rocketmq.protocol",
        label: t("Protocol"),
        kind: "select",
        options: [
          ["remoting", "Remoting"],
          ["grpc", "gRPC"],
        ],
        more: true,
      },
      { path: "rocketmq.alibaba.endpoint", label: t("Address of the management API"), when: hasId },
      {
        path: "rocketmq.hosted.own_group",
        label: t("For a hosted instance: consumer group of Causeway"),
        example: "GID_causeway",
      },
      { path: "rocketmq.hosted.topics", label: t("Its topics"), kind: "list", when: needsNames },
      {
        path: "rocketmq.hosted.groups",
        label: t("Its consumer groups"),
        kind: "list",
        example: "GID_billing:orders",
        when: needsNames,
      },
      { path: "rocketmq.cluster", label: t("Cluster, if the name servers know several"), more: true },
      {
        path: "rocketmq.network",
        label: t("Network"),
        kind: "select",
        options: [["", t("direct")], ...networks],
        more: true,
      },
      {
        path: "rocketmq.tls.certificate_authority_file",
        label: t("For TLS: file of the authority, on each node"),
        more: true,
      },
      { path: "rocketmq.tls.server_name", label: t("Name in the certificate"), more: true, when: hasTls },
    ],
    beside: probing,
    request: saving("/v1/instances", existing),
    done: (instance) => {
      const result = el("div", { class: "stack" });
      fill(result, t("Asking the instance …"), () => test(instance.name));
      return [el("p", {}, t("Instance {} is saved.", instance.name)), result];
    },
  });
}

// Finds out what answers at an address before it is registered.
function probing(form) {
  const result = el("div", { class: "stack", role: "status" });
  const probe = () =>
    fill(result, t("Asking the instance …"), async () => {
      const { advice, findings: found } = await send({
        method: "POST",
        to: "/v1/instances:probe",
        body: form.read().rocketmq,
      });
      return [findings(found), el("p", {}, advice)];
    });
  return [actions(button(t("Probe the address"), probe)), result];
}
