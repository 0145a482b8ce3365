// Reads plain_acl.yml, the file of access control in RocketMQ 4.x. RocketMQ calls this AuthMigrator.

import { parseDocument } from 'yaml';
import { decodeText, errorText, GantryError, type Logger, lineAt } from '../common/index.ts';
import { type FileSystem, readWhole } from '../io/index.ts';
import { TRACE_TOPIC, withoutRetryPrefix } from '../protocol/index.ts';
import { Account } from './account.ts';
import { choice, readUserInfo } from './account-info.ts';
import { type Fields, objectOf, objectsIn, refuse, textIn, textsIn } from './fields.ts';
import { type Action, mergeEntries, type PolicyEntry, type Resource } from './model.ts';

const PERMISSIONS = new Map<string, Action[]>([
  ['PUB', ['Pub']],
  ['SUB', ['Sub']],
  ['PUB|SUB', ['Pub', 'Sub']],
  ['SUB|PUB', ['Pub', 'Sub']],
  ['DENY', ['All']],
]);
const ACCOUNT_KEYS = /^(accessKey|secretKey|whiteRemoteAddress|admin|default(Topic|Group)Perm|(topic|group)Perms)$/;

export interface FileAccount {
  readonly path: string;
  /** It has the rights that the file gave in RocketMQ 4.9. */
  readonly account: Account;
  /** It has one entry for each line, as RocketMQ 5 migrates it. */
  readonly literal: Account;
}

/** Lists the files below `folder/acl`, and `folder/plain_acl.yml`. */
export function plainAclFiles(fs: FileSystem, folder: string): string[] {
  return [...yamlFiles(fs, `${folder}/acl`), ...yamlFiles(fs, `${folder}/plain_acl.yml`)];
}

/** As in RocketMQ 4.9, the first account of a name counts. @throws GantryError CONFIG_FILE */
export function readPlainAclFiles(fs: FileSystem, paths: readonly string[], logger: Logger): Map<string, FileAccount> {
  const accounts = new Map<string, FileAccount>();
  for (const path of paths) {
    for (const literal of readPlainAcl(readWhole(fs, path)!, path, logger)) {
      const { username } = literal.user;
      const first = accounts.get(username);
      if (first === undefined) accounts.set(username, { path, literal, account: withTraces(withLimits(literal)) });
      else logger.warn(`${path}: ${username} is ignored, because ${first.path} has that account already`);
    }
  }
  return accounts;
}

/**
 * In plain_acl.yml the line of a topic or group replaces the default, but in an ACL the default adds its actions. So a
 * more exact default entry denies those that the line lacks.
 */
function withLimits({ entries, user }: Account): Account {
  const allowed = entries.filter(({ decision }) => decision === 'Allow');
  const limits = allowed.flatMap((line): PolicyEntry[] => {
    const fallback = allowed.find((one) => one.policyType === 'Default' && one.resource.type === line.resource.type);
    const actions = fallback?.actions.filter((action) => !line.actions.includes(action)) ?? [];
    return actions.length > 0 ? [{ ...line, policyType: 'Default', actions, decision: 'Deny' }] : [];
  });
  return new Account(user, [...entries, ...limits]);
}

/**
 * With plain_acl.yml every account could store traces without an entry. Unlike RocketMQ's migration, ours keeps that
 * right, unless the file has an entry for the topic.
 */
function withTraces(account: Account): Account {
  const isNamed = account.entries.some(({ resource }) => resource.type === 'Topic' && resource.name === TRACE_TOPIC);
  if (isNamed || account.decide({ type: 'Topic', name: TRACE_TOPIC, actions: ['Pub'] }, '') === 'Allow') return account;
  const entry = entryOf('Custom', { type: 'Topic', pattern: 'LITERAL', name: TRACE_TOPIC }, 'PUB');
  const custom = account.entries.filter(({ policyType }) => policyType === 'Custom');
  return new Account(account.user, [...custom, entry, ...account.entries.slice(custom.length)]);
}

function yamlFiles(fs: FileSystem, path: string): string[] {
  const stat = fs.stat(path);
  if (stat?.isDirectory) {
    return fs
      .list(path)
      .sort()
      .flatMap((name) => yamlFiles(fs, `${path}/${name}`));
  }
  return stat !== undefined && /(?<!\/tools)\.ya?ml$/.test(path) ? [path] : [];
}

/** @throws GantryError CONFIG_FILE */
export function readPlainAcl(bytes: Uint8Array, path: string, logger: Logger): Account[] {
  return within(path, () => {
    const file = parseYaml(bytes);
    const accounts = objectsIn(file, 'accounts');
    const unknown = Object.keys(file).find((key) => !/^(accounts|globalWhiteRemoteAddresses|dataVersion)$/.test(key));
    if (unknown !== undefined) refuse(`${unknown} is not a known key`);
    if (file['globalWhiteRemoteAddresses'] || accounts.some((account) => account['whiteRemoteAddress'])) {
      logger.warn(`${path}: white addresses are not migrated; clients there must sign their requests like all others`);
    }
    return accounts.map((account, i) => within(`account ${i + 1}`, () => readAccount(account)));
  });
}

function within<T>(place: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new GantryError('CONFIG_FILE', `${place}: ${errorText(error)}`);
  }
}

function parseYaml(bytes: Uint8Array): Fields {
  const text = decodeText(bytes).replace(/\r\n?/g, '\n');
  // All values are text, so that the password 012345 stays as it is. Pretty errors would quote passwords.
  const document = parseDocument(text, { schema: 'failsafe', customTags: ['null'], merge: true, prettyErrors: false });
  const [error] = document.errors;
  if (error !== undefined) refuse(`line ${lineAt(text, error.pos[0])}: ${error.message}`);
  return objectOf(document.toJS(), 'its content');
}

function readAccount(account: Fields): Account {
  const unknown = Object.keys(account).find((key) => !ACCOUNT_KEYS.test(key));
  if (unknown !== undefined) refuse(`${unknown} is not a known key`);
  const isAdmin = /true|yes|on/.test(choice(['true', 'false', 'yes', 'no', 'on', 'off'], account['admin'], 'false'));
  const user = readUserInfo(textIn(account, 'accessKey') || refuse('accessKey is missing'), {
    password: textIn(account, 'secretKey') || refuse('secretKey is missing'),
    userType: isAdmin ? 'Super' : 'Normal',
  });
  const types = ['Topic', 'Group'] as const;
  const custom = types.flatMap((type) =>
    textsIn(account, `${type.toLowerCase()}Perms`).map((line) => {
      const [, name, permission] = /^\s*([^=\s]+)\s*=(.*)$/.exec(line) ?? refuse(`"${line}" is not NAME=PERMISSION`);
      const bare = type === 'Group' ? withoutRetryPrefix(name!) : name!;
      return entryOf('Custom', { type, pattern: 'LITERAL', name: bare }, permission!);
    }),
  );
  const defaults = types.flatMap((type) => {
    const permission = textIn(account, `default${type}Perm`);
    return permission === '' ? [] : [entryOf('Default', { type, pattern: 'ANY', name: '' }, permission)];
  });
  return new Account(user, mergeEntries([...custom, ...defaults]));
}

/** An unknown word denies everything in RocketMQ 4.x, and allows everything in its migration. Here it is an error. */
function entryOf(policyType: PolicyEntry['policyType'], resource: Resource, text: string): PolicyEntry {
  const word = text.trim();
  const actions = PERMISSIONS.get(word) ?? refuse(`"${word}" is no permission: use PUB, SUB, PUB|SUB or DENY`);
  return { policyType, resource, actions, sourceIps: [], decision: word === 'DENY' ? 'Deny' : 'Allow' };
}
