// Reads and checks a file of definitions (docs/operate/administration.md).

import { dirname, resolve } from 'node:path';
import { isAddressRange, parseResource, resourceKey } from '../../auth/index.ts';
import { attempt, decodeText, GantryError } from '../../common/index.ts';
import { type FileSystem, readWhole } from '../../io/index.ts';
import {
  BUILT_IN_GROUP,
  groupNameFault,
  isLightQueue,
  isRetryOrDeadLetterTopic,
  isSystemTopic,
  KEEP_ATTRIBUTE,
  ORDER_ATTRIBUTE,
  QUOTA_LIMITS,
  topicNameFault,
} from '../../protocol/index.ts';
import { changedQuota, quotaResource } from '../../protocol/quotas/index.ts';
import { type Attribute, GROUP_ATTRIBUTES, TOPIC_ATTRIBUTES } from './attributes.ts';
import { type AclEntry, ATTRIBUTE, aclField, type Definition, KINDS, type Kind } from './model.ts';
import { YamlValue } from './yaml-value.ts';

export interface FileDependencies {
  readonly fs: FileSystem;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Opens the file as a stream, so that it may be a pipe. */
  readonly stream?: (path: string) => AsyncIterable<Uint8Array>;
}

export interface FileEntry {
  readonly kind: Kind;
  readonly name: string;
  /** The file and the line. */
  readonly place: string;
  readonly definition: Definition;
  /** A topic belongs only on these brokers. */
  readonly brokers?: readonly string[] | undefined;
  /** Says why a password can't be read. That matters only where the user has to be created. */
  readonly secretFault?: string | undefined;
}

/** Each reader returns the fields that one key sets. */
type Readers = Readonly<Record<string, (value: YamlValue) => Definition>>;

const MAX_FILE_BYTES = 64 * 1024 * 1024;
const MAX_QUEUES = 65_536;
const MAX_HANDLER_MINUTES = 7 * 24 * 60;
const MAX_CREDENTIAL_LENGTH = 1024;
const ACTIONS = ['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List', 'All'];

const flag = (value: YamlValue): Definition => ({ [value.name]: value.boolean() });
const whole =
  (min: number, max?: number) =>
  (value: YamlValue): Definition => ({ [value.name]: value.whole(min, max) });

const TOPIC: Readers = {
  queues: (value) => ({ readQueues: value.whole(1, MAX_QUEUES), writeQueues: value.whole(1, MAX_QUEUES) }),
  readQueues: whole(0, MAX_QUEUES),
  writeQueues: whole(0, MAX_QUEUES),
  perm: whole(0, 7),
  order: flag,
  type: (value) => attribute(value, 'message.type', TOPIC_ATTRIBUTES),
  keep: (value) => attribute(value, KEEP_ATTRIBUTE, TOPIC_ATTRIBUTES),
  attributes: (value) => attributes(value, TOPIC_ATTRIBUTES),
  brokers: (value) => ({ brokers: filledList(value).map((name) => name.text()) }),
};

const GROUP: Readers = {
  orderly(value) {
    const order = value.oneOf('key', 'queue', 'true', 'false');
    return { orderly: order !== 'false' && (order === 'key' ? 'key' : 'queue') };
  },
  consume: flag,
  broadcast: flag,
  retries: whole(-1),
  retryQueues: whole(0, MAX_QUEUES),
  retryDelaysMs: (value) => ({ retryDelaysMs: retryDelays(value) }),
  consumeTimeoutMinutes: whole(0),
  handlerMinutes: whole(0, MAX_HANDLER_MINUTES),
  attributes: (value) => attributes(value, GROUP_ATTRIBUTES),
};

/** @throws GantryError CONFIG_FILE, with the line of the first mistake. */
export async function readFile(path: string, deps: FileDependencies): Promise<FileEntry[]> {
  const root = YamlValue.parse(decodeText((await bytesOf(path, deps)) ?? new Uint8Array(0)), path);
  const sections = root.fields(KINDS);
  if (root.fields().size === 0) root.refuse(`the file has none of ${KINDS.join(', ')}`);
  const user: Readers = { password: (value) => secret(value, dirname(path), deps), super: flag, enabled: flag, acl };
  const readers = { topics: TOPIC, groups: GROUP, users: user };
  return KINDS.flatMap((kind) =>
    Array.from(sections.get(kind)?.fields().values() ?? [], (value) =>
      kind === 'quotas' ? quota(value) : entryOf(kind, value, readers[kind]),
    ),
  );
}

async function bytesOf(path: string, { fs, stream }: FileDependencies): Promise<Uint8Array | undefined> {
  const stat = fs.stat(path);
  if (stat?.isDirectory ?? !(stream && path === '-')) throw new GantryError('CONFIG_FILE', `there is no file ${path}`);
  const tooLarge = new GantryError('CONFIG_FILE', `${path} is larger than 64 MiB`);
  if ((stat?.size ?? 0) > MAX_FILE_BYTES) throw tooLarge;
  if (stream === undefined || stat?.size) return readWhole(fs, path);
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream(path)) {
    size += chunk.length;
    if (size > MAX_FILE_BYTES) throw tooLarge;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function entryOf(kind: Kind, value: YamlValue, readers: Readers): FileEntry {
  const { name, place } = value;
  const fault = nameFault(kind, name);
  if (fault !== undefined) value.refuse(fault);
  const { brokers, secretFault, ...definition } = merged(value.fields(Object.keys(readers)).values(), (field) =>
    readers[field.name]!(field),
  );
  return {
    kind,
    name,
    place,
    definition,
    brokers: brokers as string[] | undefined,
    secretFault: secretFault as string | undefined,
  };
}

function merged(values: Iterable<YamlValue>, read: (value: YamlValue) => Definition): Definition {
  const all: Record<string, unknown> = {};
  for (const value of values) {
    for (const [field, content] of Object.entries(read(value))) {
      if (field in all) value.refuse(`${field} is set twice`);
      all[field] = content;
    }
  }
  return all;
}

function nameFault(kind: Kind, name: string): string | undefined {
  if (kind === 'users') {
    const fits = name.trim() !== '' && name.length <= MAX_CREDENTIAL_LENGTH;
    return fits ? undefined : `the name of a user has 1 to ${MAX_CREDENTIAL_LENGTH} characters`;
  }
  const isReserved =
    kind === 'groups' ? BUILT_IN_GROUP.test(name) : isSystemTopic(name) || isRetryOrDeadLetterTopic(name);
  if (isReserved || isLightQueue(name)) return `${name} belongs to the broker`;
  return kind === 'groups' ? groupNameFault(name) : topicNameFault(name);
}

function filledList(value: YamlValue): YamlValue[] {
  const items = value.list();
  return items.length > 0 ? items : value.refuse(`${value.name} must not be empty`);
}

function attribute(value: YamlValue, name: string, known: ReadonlyMap<string, Attribute>): Definition {
  const fault = name === ORDER_ATTRIBUTE ? 'use orderly' : known.get(name)!.verify(value.text());
  return fault === undefined ? { [ATTRIBUTE + name]: value.text() } : value.refuse(`${value.name}: ${fault}`);
}

function attributes(value: YamlValue, known: ReadonlyMap<string, Attribute>): Definition {
  return merged(value.fields([...known.keys()]).values(), (field) => attribute(field, field.name, known));
}

function retryDelays(value: YamlValue): unknown {
  if (value.isList) return filledList(value).map((delay) => delay.whole(0));
  if (!value.isMap) {
    return value.text() === 'default' ? 'default' : value.refuse('retryDelaysMs must be a list, a mapping or default');
  }
  const names = ['initial', 'max', 'multiplier'];
  const fields = value.fields(names);
  fields.get('max')?.whole(fields.get('initial')?.whole(1) ?? 1);
  return Object.fromEntries(
    names.map((name) => [name, fields.get(name)?.whole(1) ?? value.refuse(`${name} is missing`)]),
  );
}

function secret(value: YamlValue, folder: string, { environment, fs }: FileDependencies): Definition {
  const [source, ...more] = value.isMap ? value.fields().values() : [];
  if (source === undefined || more.length > 0 || !['env', 'file'].includes(source.name)) {
    return value.refuse('a password is a reference: write { env: VARIABLE } or { file: PATH }');
  }
  const name = source.text();
  const isVariable = source.name === 'env';
  const password = isVariable
    ? environment[name]
    : attempt(() => decodeText(readWhole(fs, resolve(folder, name)) ?? new Uint8Array(0)).split(/\r?\n/)[0]);
  if (typeof password !== 'string' || password.trim() === '') {
    const fault = isVariable ? `the variable ${name} is not set` : `the file ${name} is empty or cannot be read`;
    return { secretFault: `${source.place}: ${fault}` };
  }
  if (password.length > MAX_CREDENTIAL_LENGTH) {
    source.refuse(`a password has at most ${MAX_CREDENTIAL_LENGTH} characters`);
  }
  return { password };
}

function acl(value: YamlValue): Definition {
  return merged(value.list(), (item) => Object.fromEntries([aclField(aclEntry(item))]));
}

function aclEntry(item: YamlValue): AclEntry {
  const fields = item.fields(['resource', 'allow', 'deny', 'from', 'default']);
  const named = fields.get('resource') ?? item.refuse('resource is missing');
  const resource = named.text().includes(',') ? undefined : parseResource(named.text());
  if (fields.has('allow') === fields.has('deny')) item.refuse('an entry has either allow or deny');
  const range = (one: YamlValue): string =>
    isAddressRange(one.text()) ? one.text() : one.refuse(`${one.text()} is not an IP address or range`);
  return {
    policyType: fields.get('default')?.boolean() ? 'Default' : 'Custom',
    resource: resourceKey(resource ?? named.refuse('a resource is Topic:NAME, Group:NAME or Cluster:NAME')),
    decision: fields.has('allow') ? 'Allow' : 'Deny',
    actions: filledList((fields.get('allow') ?? fields.get('deny'))!).map((action) => action.oneOf(...ACTIONS)),
    sourceIps: fields.get('from')?.list().map(range) ?? [],
  };
}

function quota(value: YamlValue): FileEntry {
  const { kind, resource } = value.checked(() => quotaResource(value.name));
  if (resource !== value.name) value.refuse(`write ${resource}`);
  const definition = merged(value.fields(QUOTA_LIMITS).values(), (field) => {
    const limit = { [field.name]: /^\d+$/.test(field.text()) ? Number(field.text()) : field.text() };
    field.checked(() => changedQuota(kind, {}, limit));
    return limit;
  });
  value.checked(() => changedQuota(kind, {}, definition));
  return { kind: 'quotas', name: resource, place: value.place, definition };
}
