// Users: roles, scopes, tokens and access keys.

import { list, path, read, send, session, signIn } from "./api.js";
import { change, prepared, remove, saving, shownOnce } from "./change.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import { actionColumn, actions, aside, button, code, heading, sentences, table } from "./parts.js";
import { t } from "./texts.js";

function scope({ streams = [], topics = [], buses = [] }) {
  if (streams.length + topics.length + buses.length === 0) return t("everything");
  return [
    streams.length > 0 && t("streams and links {}", streams.join(", ")),
    buses.length > 0 && aside(t("buses {}", buses.join(", "))),
    topics.length > 0 && aside(t("topics {}", topics.join(", "))),
  ];
}

export default async function show(page) {
  const node = el("div", {});
  put(
    page.root,
    heading(
      t("Users"),
      t("Who may see and change what."),
      button(
        t("New user"),
        prepared(() => edit()),
        "primary",
      ),
    ),
    node,
  );
  const columns = [
    [t("User"), ({ name }) => name],
    [t("Role"), ({ role }) => format.ROLES[role]],
    [t("Scope"), scope],
    [t("Credentials"), credentials],
    actionColumn(({ name, has_token: hasToken }) => [
      button(t("New token"), () => newToken(name, hasToken), "quiet", name),
      button(t("New access key"), () => newKey(name), "quiet", name),
      button(
        t("Edit"),
        prepared(() => edit(name)),
        "quiet",
        name,
      ),
      button(t("Delete"), () => remove(t("Delete user {}", name), path`/v1/users/${name}`), "quiet", name),
    ]),
  ];
  await page.load(async () =>
    update(
      node,
      table(columns, await list("/v1/users"), { none: t("No user yet. Only the token of admin gives access.") }),
    ),
  );
}

function credentials({ name, has_token: hasToken, access_keys: keys }) {
  const revocable = (label, words, to) => {
    const revoke = () =>
      remove(t("Revoke {} of {}", words, name), to, {
        confirm: t("Revoke"),
        effects: [t("It stops working at once, and so does everything that was made with it.")],
      });
    return el("div", {}, label, " ", button(t("Revoke"), revoke, "quiet", `${words} ${name}`));
  };
  const all = keys.map(({ id }) => revocable(code(id), id, path`/v1/users/${name}/access-keys/${id}`));
  if (hasToken) all.unshift(revocable(t("token"), t("token"), path`/v1/users/${name}:token`));
  return all.length > 0 ? all : t("none");
}

async function edit(name) {
  const to = name && path`/v1/users/${name}`;
  const existing = name && { to, ...(await read({ to })) };
  const { role = "viewer", streams, topics, buses } = existing?.answer ?? {};
  change({
    title: existing ? t("Edit user {}", name) : t("New user"),
    value: { name, role, streams, topics, buses },
    fields: [
      { path: "name", label: t("Name"), required: true, fixed: Boolean(existing) },
      {
        path: "role",
        label: t("Role"),
        kind: "select",
        options: Object.entries(format.ROLES),
        hint: t(
          "A viewer looks. An operator also changes streams, links and buses, and reads messages. An administrator does everything.",
        ),
      },
      {
        path: "streams",
        label: t("Only these streams and links"),
        kind: "list",
        example: "orders*",
        hint: t("Leave it empty for all."),
      },
      {
        path: "topics",
        label: t("Only these topics"),
        kind: "list",
        example: "orders*",
        hint: t("* for all. If it is empty, a user with streams has their topics and topics with such names."),
      },
      {
        path: "buses",
        label: t("Owns these buses"),
        kind: "list",
        example: "orders*",
        hint: t(
          "With connections and secrets of such names. The user then has only the streams and topics named here.",
        ),
      },
    ],
    request: saving("/v1/users", existing),
    plan: ({ effects }, value) => sentences([...effects, [t("Scope:"), " ", scope(value)]]),
    done: (user) =>
      !existing && [
        el("p", {}, t("User {} is created, and needs a token or single sign-on.", user.name)),
        actions(button(t("New token"), () => newToken(user.name))),
      ],
  });
}

function newToken(name, hasToken) {
  change({
    title: t("New token for {}", name),
    confirm: t("Create token"),
    danger: hasToken,
    effects: [
      hasToken
        ? t("{} gets a new token. The old one stops working at once.", name)
        : t("{} gets a token for the console, the command line and the API.", name),
    ],
    request: () => ({ method: "POST", to: path`/v1/users/${name}:token` }),
    send: async (request) => {
      const answer = await send(request);
      // The session ends with the old token. If no new one begins, the user still gets the token to sign in with.
      if (name === session.identity.user) await signIn(name, answer.token).catch(() => {});
      return answer;
    },
    done: ({ token }) => shownOnce([t("Token"), token]),
  });
}

function newKey(name) {
  change({
    title: t("New access key for {}", name),
    confirm: t("Create access key"),
    effects: [t("{} gets an access key for the SDKs of EventBridge.", name)],
    request: () => ({ method: "POST", to: path`/v1/users/${name}/access-keys` }),
    done: (key) => shownOnce([t("Access key"), key.access_key_id], [t("Secret key"), key.access_key_secret]),
  });
}
