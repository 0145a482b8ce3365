// Gives each topic folders of its own, even on a disk that forbids the topic's name or cannot tell it from another
// topic's.
//
// A broker refuses such names when they are new. But they can be in the log all the same: a Java broker or an earlier
// version of Gantry has accepted them, or they come from a master on another system. So the store reaches such a disk
// through this layer, which looks like a disk that holds every name. The first of two spellings has the folder that
// RocketMQ would use. The other one, and every forbidden name, gets an escaped name (docs/formats/consume-queue.md):
//
//   consumequeue/orders      the topic orders
//   consumequeue/~~^orders   the topic Orders
//   consumequeue/~~a#7cb     the topic a|b
//
// Nothing else is saved: the folder names hold all the information.

import { ANY_NAME, type FileSystem, foldName, holdsAnyName, type NameRules, whyForbidden } from '../../../io/index.ts';
import { canBeFolder } from '../consume-queue/index.ts';

const ESCAPED = '~~';
/** Splits a path below the store into a folder of topic folders, the topic, and the rest. */
const TOPIC_PATH =
  /^(.*?\/(?:consumequeue|batchconsumequeue|consumequeue_ext|compactionLog|compactionCq))(?:\/([^/]+)(.*))?$/s;

/** The topic folders in one folder. */
interface Parent {
  /** The folders that have their topic's own name, by that name as the disk compares it. */
  readonly plain: Map<string, string>;
  /** The topics whose folders have escaped names. */
  readonly escaped: Set<string>;
}

/** Returns the disk as the store at `root` uses it. A disk that holds every name is returned as it is. */
export function withTopicFolders(fs: FileSystem, root: string, mayWrite: boolean): FileSystem {
  if (fs instanceof TopicFolders && fs.covers(`${root}/`)) return fs;
  const rules = fs.nameRules(`${root}/consumequeue`, mayWrite);
  return holdsAnyName(rules) ? fs : new TopicFolders(fs, root, rules);
}

/** Returns the rules of the disk that underlies a result of `withTopicFolders`. */
export function nameRulesOf(fs: FileSystem): NameRules {
  return fs instanceof TopicFolders ? fs.rules : ANY_NAME;
}

export class TopicFolders implements FileSystem {
  readonly rules: NameRules;
  readonly #watchers: Array<() => void> = [];
  readonly #fs: FileSystem;
  readonly #root: string;
  /** The key is the path. Each entry is read from the disk when it is first needed. */
  readonly #parents = new Map<string, Parent>();

  constructor(fs: FileSystem, root: string, rules: NameRules) {
    this.#fs = fs;
    this.#root = root;
    this.rules = rules;
  }

  /** Calls `watcher` now, and whenever a topic gets a folder with an escaped name or loses it. */
  watchEscaped(watcher: () => void): void {
    this.#watchers.push(watcher);
    watcher();
  }

  #escapedChanged(): void {
    for (const watcher of this.#watchers) watcher();
  }

  covers(path: string): boolean {
    return path.startsWith(`${this.#root}/`);
  }

  /** Returns the topics whose folders in `folder` have escaped names. */
  escapedIn(folder: string): ReadonlySet<string> {
    return this.#parent(folder).escaped;
  }

  /** Returns the other topic, if any, that occupies the subfolder of `folder` that RocketMQ would use for `topic`. */
  ownerIn(folder: string, topic: string): string | undefined {
    const owner = this.#parent(folder).plain.get(foldName(this.rules, topic));
    return owner === topic ? undefined : owner;
  }

  /** Whether a topic needs an escaped name in `folder`, and that name is too long for a folder. */
  isTooLong(folder: string, topic: string): boolean {
    return this.#isEscaped(this.#parent(folder), topic) && !canBeFolder(escaped(topic));
  }

  open: FileSystem['open'] = (path, mode) => this.#fs.open(this.#real(path), mode);
  stat: FileSystem['stat'] = (path) => this.#fs.stat(this.#real(path));
  remove: FileSystem['remove'] = (path) => this.#fs.remove(this.#real(path));
  removeLater: FileSystem['removeLater'] = (path, done) => this.#fs.removeLater(this.#real(path), done);
  syncDirectory: FileSystem['syncDirectory'] = (path) => this.#fs.syncDirectory(this.#real(path));
  syncDirectoryLater: FileSystem['syncDirectoryLater'] = (path, done) =>
    this.#fs.syncDirectoryLater(this.#real(path), done);
  syncMany: NonNullable<FileSystem['syncMany']> = (paths, onSynced, done) =>
    this.#fs.syncMany?.(
      paths.map((path) => this.#real(path)),
      onSynced,
      done,
    ) ?? false;
  createSized: FileSystem['createSized'] = (path, length, done) => this.#fs.createSized(this.#real(path), length, done);
  setPermissions: FileSystem['setPermissions'] = (path, permissions) =>
    this.#fs.setPermissions(this.#real(path), permissions);
  bootId: FileSystem['bootId'] = () => this.#fs.bootId();
  openLimit: FileSystem['openLimit'] = () => this.#fs.openLimit();
  openSyncLane: FileSystem['openSyncLane'] = (logger) => this.#fs.openSyncLane(logger);
  openCopyLane: FileSystem['openCopyLane'] = (logger) => this.#fs.openCopyLane(logger);
  openReadThread: FileSystem['openReadThread'] = (logger) => this.#fs.openReadThread(logger);
  refusesCachedReads: FileSystem['refusesCachedReads'] = (path) => this.#fs.refusesCachedReads(this.#real(path));
  writeInPlace = (folder: string): boolean => this.#fs.writeInPlace?.(folder) ?? true;
  usedFraction: FileSystem['usedFraction'] = (path) => this.#fs.usedFraction(path);
  partitionBytes: FileSystem['partitionBytes'] = (path) => this.#fs.partitionBytes(path);

  nameRules(folder: string, mayWrite: boolean): NameRules {
    return this.#fs.nameRules(folder, mayWrite);
  }

  get mapper(): FileSystem['mapper'] {
    return this.#fs.mapper;
  }

  get openDatabase(): FileSystem['openDatabase'] {
    return this.#fs.openDatabase;
  }

  list(path: string): string[] {
    const names = this.#fs.list(this.#real(path));
    if (this.#split(path)?.folder !== path) return names;
    // Refresh the cached names, because a broker may be adding folders while a tool reads the store.
    this.#parents.set(path, this.#parentOf(names));
    return names.map((name) => unescaped(name) ?? name);
  }

  makeDirectory(path: string): void {
    this.#fs.makeDirectory(this.#real(path));
    this.#added(path);
  }

  removeTree(path: string): void {
    this.#fs.removeTree(this.#real(path));
    this.#removed(path);
  }

  rename(from: string, to: string): void {
    this.#fs.rename(this.#real(from), this.#real(to));
    this.#removed(from);
    this.#forgetBelow(to);
    this.#added(to);
  }

  #split(path: string): { folder: string; topic: string | undefined; rest: string } | undefined {
    const match = this.covers(path) ? TOPIC_PATH.exec(path.slice(this.#root.length)) : null;
    return match === null ? undefined : { folder: this.#root + match[1], topic: match[2], rest: match[3] ?? '' };
  }

  #real(path: string): string {
    const { folder = '', topic, rest } = this.#split(path) ?? {};
    if (topic === undefined || !this.#isEscaped(this.#parent(folder), topic)) return path;
    return `${folder}/${escaped(topic)}${rest}`;
  }

  #isEscaped(parent: Parent, topic: string): boolean {
    if (parent.escaped.has(topic)) return true;
    const owner = parent.plain.get(foldName(this.rules, topic));
    if (owner !== undefined) return owner !== topic;
    return topic.startsWith(ESCAPED) || whyForbidden(this.rules, topic) !== undefined;
  }

  #parent(folder: string): Parent {
    return this.#parents.getOrInsertComputed(folder, () => this.#parentOf(this.#fs.list(folder)));
  }

  #parentOf(names: readonly string[]): Parent {
    const parent: Parent = { plain: new Map(), escaped: new Set() };
    for (const name of names) {
      const topic = unescaped(name);
      if (topic === undefined) parent.plain.set(foldName(this.rules, name), name);
      else parent.escaped.add(topic);
    }
    return parent;
  }

  #added(path: string): void {
    const { folder = '', topic } = this.#split(path) ?? {};
    if (topic === undefined) return;
    const parent = this.#parent(folder);
    if (!this.#isEscaped(parent, topic)) parent.plain.set(foldName(this.rules, topic), topic);
    else if (!parent.escaped.has(topic)) {
      parent.escaped.add(topic);
      this.#escapedChanged();
    }
  }

  #removed(path: string): void {
    const { folder = '', topic, rest } = this.#split(path) ?? {};
    if (topic === undefined) return this.#forgetBelow(path);
    if (rest !== '') return;
    const parent = this.#parent(folder);
    if (!this.#isEscaped(parent, topic)) parent.plain.delete(foldName(this.rules, topic));
    else if (parent.escaped.delete(topic)) this.#escapedChanged();
  }

  #forgetBelow(path: string): void {
    for (const folder of this.#parents.keys()) if (`${folder}/`.startsWith(`${path}/`)) this.#parents.delete(folder);
  }
}

/**
 * A capital letter becomes `^` followed by the lower-case letter. Each byte of any other unusual character becomes `#`
 * and two hex digits.
 */
function escaped(topic: string): string {
  const bytes = Buffer.from(topic, 'utf8').toString('latin1');
  const text = bytes.replace(/[^a-z0-9%$_+-]/g, (byte) =>
    /[A-Z]/.test(byte) ? `^${byte.toLowerCase()}` : `#${byte.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
  return ESCAPED + text;
}

/** Returns the topic of an escaped name, or undefined if the name is not one. */
function unescaped(name: string): string | undefined {
  if (!name.startsWith(ESCAPED)) return undefined;
  const bytes = name
    .slice(ESCAPED.length)
    .replace(/\^([a-z])|#([0-9a-f]{2})/g, (_, letter?: string, hex?: string) =>
      letter === undefined ? String.fromCharCode(Number.parseInt(hex!, 16)) : letter.toUpperCase(),
    );
  const topic = Buffer.from(bytes, 'latin1').toString('utf8');
  return escaped(topic) === name ? topic : undefined;
}
