// @ts-check
// Reads `plain_acl.yml` of RocketMQ's access control 1.0, in the block style that brokers write.
//
// Any other YAML is refused, not guessed at; the command line reads all of it. A fault names its line and quotes
// nothing, because a secret can be anywhere after a typing error.

/** @import { Api } from "./types.d.ts" */

import { t } from "./texts.js";

// Brokers refuse shorter access keys and secrets.
const SHORTEST_KEY = 7;
const LINE = /^( *)(- +)?(?:(\w+) *:(?: +|$))?(.*)$/;
const SCALAR = /^(?:"([^"\\]*)"|'((?:[^']|'')*)'|((?![-?:] )[^\s"'#&*!|>%@`[\]{},](?:(?! #|: |:$).)*?))(?: +#.*)?$/;
// YAML 1.1 reads these as numbers or dates: to brokers, 01234567 is 342391.
const REWRITTEN = /^(?![1-9]\d*$)([-+]?([\d_:]+|[\d_]*\.?[\d_]*(e[-+]?\d+)?|0[xb][\da-f_]+)|\d{4}-\d+-\d+)$/i;

/** @type {Record<string, "white_remote_address" | "default_topic_perm" | "default_group_perm">} */
const WORDS = {
  whiteRemoteAddress: "white_remote_address",
  defaultTopicPerm: "default_topic_perm",
  defaultGroupPerm: "default_group_perm",
};

/** @typedef {{ line: number, column: number, keys: Set<string>, name?: string, settings: Api["AclAccount"] }} Account */

/**
 * The accounts of all files. Throws an error with a sentence for the user.
 * @param {File[]} files
 * @returns {Promise<Api["AclFile"]>}
 */
export async function readAclFiles(files) {
  /** @type {Map<string, Api["AclAccount"]>} */
  const accounts = new Map();
  const addresses = [];
  for (const [name, text] of await Promise.all(files.map(async (file) => [file.name, await file.text()]))) {
    /** @type {(line: number, why: string) => Error} */
    const fault = (line, why) => new Error(t("{}, line {}: {}", name, line, why));
    const found = parse(text ?? "", fault);
    if (found.accounts.length === 0) throw fault(1, t("It has no accounts. Choose conf/plain_acl.yml of a broker."));
    addresses.push(...found.addresses);
    for (const { line, name: key = "", settings } of found.accounts) {
      if (Math.min(key.length, settings.secret_key.length) < SHORTEST_KEY)
        throw fault(line, t("An account needs accessKey and secretKey, each of at least 7 characters."));
      if (accounts.has(key)) throw fault(line, t("An earlier account has the same accessKey."));
      accounts.set(key, settings);
    }
  }
  return { global_white_remote_addresses: addresses, accounts: Object.fromEntries(accounts) };
}

/**
 * @param {string} text
 * @param {(line: number, why: string) => Error} fault
 */
function parse(text, fault) {
  /** @type {{ accounts: Account[], addresses: string[] }} */
  const found = { accounts: [], addresses: [] };
  const sections = new Set();
  let section = "";
  /** @type {{ items: string[], column: number } | undefined} The list that items go to, and the column of its key. */
  let list;
  for (const [index, whole] of text.split(/\r?\n/).entries()) {
    if (/^\s*(#.*)?$/.test(whole) || (whole.trimEnd() === "---" && !section)) continue;
    const [, indent = "", dash = "", key, rest = ""] = LINE.exec(whole.trimEnd()) ?? [];
    const [line, column] = [index + 1, indent.length + dash.length];
    const unread = () =>
      fault(line, t("The console cannot read this line. Correct it, or use: causeway link sync-settings --acl-file"));
    const isEmpty = /^(\[ *\]|null|~)? *((?<![^ ])#.*)?$/.test(rest);
    const scalar = () => {
      const [, double, single, plain] = SCALAR.exec(rest) ?? [];
      const read = double ?? single?.replaceAll("''", "'") ?? plain;
      // U+FFFD stands for bytes of another encoding.
      if (read === undefined || /[\t\ufffd]/.test(read)) throw unread();
      if (plain && key?.endsWith("Key") && REWRITTEN.test(plain))
        throw fault(line, t("Brokers may read this as a number or date. Put it in quotes."));
      return read;
    };
    if (key && column === 0) {
      const isKnown = key === "dataVersion" || (["accounts", "globalWhiteRemoteAddresses"].includes(key) && isEmpty);
      if (!isKnown || sections.has(key)) throw unread();
      sections.add((section = key));
      list = key === "globalWhiteRemoteAddresses" ? { items: found.addresses, column } : undefined;
    } else if (section === "dataVersion" && column > 0) {
      continue;
    } else if (!key) {
      if (!dash || !list || indent.length < list.column) throw unread();
      list.items.push(scalar());
    } else {
      const previous = found.accounts.at(-1);
      const account = dash ? { line, column, keys: new Set(), settings: { secret_key: "" } } : previous;
      const isInPlace = section === "accounts" && column === previous?.column;
      if (!account || !(isInPlace || (section === "accounts" && !previous)) || account.keys.has(key)) throw unread();
      if (dash) found.accounts.push(account);
      account.keys.add(key);
      list = undefined;
      if (key === "topicPerms" || key === "groupPerms") {
        if (!isEmpty) throw unread();
        list = { items: [], column };
        Object.assign(account.settings, { [key === "topicPerms" ? "topic_perms" : "group_perms"]: list.items });
      } else if (!set(account, key, isEmpty ? "" : scalar())) throw unread();
    }
  }
  return found;
}

/**
 * Returns false for an unknown key, or a value that does not fit it.
 * @param {Account} account
 * @param {string} key
 * @param {string} text
 */
function set(account, key, text) {
  const field = Object.hasOwn(WORDS, key) && WORDS[key];
  if (key === "secretKey") account.settings.secret_key = text;
  else if (/\s/.test(text)) return false;
  else if (key === "accessKey") account.name = text;
  else if (key === "admin" && /^(true|yes|on|1|false|no|off|0|)$/i.test(text))
    account.settings.admin = /^(true|yes|on|1)$/i.test(text);
  else if (field) account.settings[field] = text || undefined;
  else return false;
  return true;
}
