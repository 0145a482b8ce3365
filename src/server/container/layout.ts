// Knows how several brokers share one store directory, and refuses a start that would leave stored messages without a
// broker to serve them.
//
//   STORE/                     the first broker, laid out as a single broker's store
//   STORE/brokers/NAME/        each further broker
//   STORE/replicas/NAME-R/     the further replicas of a broker
//   STORE/gantry/layout.json   the names of the brokers, and the number of replicas of each
//
// A store without that file has one broker and one replica.

import * as fs from 'node:fs';
import { countOf, errorText, GantryError } from '../../common/index.ts';
import { makeDirectoryDurably, nodeFileSystem, writeWhole } from '../../io/index.ts';

export interface Layout {
  readonly brokers: readonly string[];
  readonly replicas: number;
}

const LETTERS = 'abcdefghijklmnopqrstuvwxyz';
/** Such a name is safe as the name of a folder. */
const NAME = /^\w[\w.%|-]*$/;

function layoutPath(store: string): string {
  return `${store}/gantry/layout.json`;
}

/** Returns the folder of the broker at `index`. */
export function folderOf(store: string, name: string, index: number): string {
  return index === 0 ? store : `${store}/brokers/${name}`;
}

/** Returns the layout of an earlier start, if it had more than one member. @throws GantryError CONFIG_FILE */
export function readLayout(store: string): Layout | undefined {
  const path = layoutPath(store);
  try {
    const { brokers, replicas } = JSON.parse(fs.readFileSync(path, 'utf8')) as Partial<Layout>;
    const hasNames = Array.isArray(brokers) && brokers.every((name) => typeof name === 'string' && NAME.test(name));
    if (hasNames && Number.isInteger(replicas) && replicas! > 0) return { brokers, replicas: replicas! };
    throw new Error('it does not name brokers and replicas');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    const advice = 'put it back from a copy, or write it again as {"brokers":["broker-a","broker-b"],"replicas":1}';
    throw new GantryError('CONFIG_FILE', `${path} cannot be read: ${errorText(error)}; ${advice}`, { cause: error });
  }
}

export function writeLayout(store: string, layout: Layout): void {
  makeDirectoryDurably(nodeFileSystem, `${store}/gantry`);
  const path = layoutPath(store);
  writeWhole(nodeFileSystem, `${path}.new`, `${JSON.stringify(layout)}\n`, true);
  nodeFileSystem.rename(`${path}.new`, path);
}

export function removeLayout(store: string): void {
  fs.rmSync(layoutPath(store), { force: true });
}

/**
 * Names the brokers: broker-a is followed by broker-b, and any other NAME by NAME-2. The additional brokers of an
 * earlier start keep their names, even if the first broker has been renamed since.
 * @throws GantryError CONFIG_VALUE
 */
export function brokerNames(first: string, count: number, before: Layout | undefined): string[] {
  const next = (i: number): string =>
    first.endsWith('-a') ? `${first.slice(0, -1)}${LETTERS[i] ?? i + 1}` : `${first}-${i + 1}`;
  const names = Array.from({ length: count }, (_, i) => (i === 0 ? first : (before?.brokers[i] ?? next(i))));
  if (!NAME.test(first)) {
    throw new GantryError('CONFIG_VALUE', `brokerName=${first} cannot name a folder: use letters, digits, - and _`);
  }
  if (new Set(names).size < count) {
    throw new GantryError('CONFIG_VALUE', `brokerName=${first} is the name of another broker of this store`);
  }
  return names;
}

/**
 * Refuses a layout in which stored messages would have no broker. Returns warnings about what is allowed but may be a
 * mistake.
 * @throws GantryError CONFIG_VALUE
 */
export function checkLayout(store: string, wanted: Layout): string[] {
  const before = readLayout(store);
  // Adding replicas is safe, since the new ones copy the log. Reducing their number is refused, because a replica that
  // is left out could be the only one with the newest messages.
  const copies = foldersIn(`${store}/replicas`).filter(holdsMessages);
  const replicas = Math.max(before?.replicas ?? 1, ...copies.map((path) => Number(/-(\d)$/.exec(path)?.[1] ?? 0) + 1));
  if (replicas > wanted.replicas) {
    throw new GantryError(
      'CONFIG_VALUE',
      `the store ${store} has ${countOf(replicas, 'replica')} of each broker, not ${wanted.replicas}; ` +
        `start with --replicas ${replicas}, or choose another directory with --store`,
    );
  }
  const isOf = (folder: string, name: string): boolean =>
    folder === `${store}/brokers/${name}` || folder.replace(/-\d+$/, '') === `${store}/replicas/${name}`;
  const orphans = furtherStores(store).filter((folder) => !wanted.brokers.some((name) => isOf(folder, name)));
  const first = before?.brokers[0];
  if (first !== undefined && orphans.some((folder) => isOf(folder, first))) {
    throw new GantryError(
      'CONFIG_VALUE',
      `the replicas in ${store} are those of ${first}, not of ${wanted.brokers[0]}; set brokerName=${first}`,
    );
  }
  if (orphans.length > 0) {
    const last = before?.brokers.findLastIndex((name) => orphans.some((folder) => isOf(folder, name))) ?? -1;
    const more = last < wanted.brokers.length ? 'with the brokers of the last time' : `with --brokers ${last + 1}`;
    throw new GantryError(
      'CONFIG_VALUE',
      `with ${countOf(wanted.brokers.length, 'broker')}, nobody would serve the messages in ${orphans.join(', ')}; ` +
        `start ${more}, or drain those brokers and then move their folders out of ${store}`,
    );
  }
  return (before?.brokers ?? [])
    .map((name, i) => (wanted.brokers.includes(name) ? folderOf(store, name, i) : store))
    .filter((folder) => !fs.existsSync(folder))
    .map((folder) => `${folder} was there at the last start and is missing now, so its broker begins without it`);
}

/** Returns the folders of the further brokers and replicas that hold messages. */
export function furtherStores(store: string): string[] {
  return [...foldersIn(`${store}/brokers`), ...foldersIn(`${store}/replicas`)].filter(holdsMessages);
}

/** Returns the warnings for a broker that is started by itself, in a folder that `gantry start` has laid out. */
export function warningsOfLoneBroker(folder: string): string[] {
  const store = /^(.*)[/\\](brokers|replicas)[/\\][^/\\]+$/.exec(folder)?.[1] ?? folder;
  if (!fs.existsSync(layoutPath(store))) return [];
  if (foldersIn(`${store}/replicas`).length > 0) {
    return [
      `${folder} is one of several replicas: it may lack the newest messages, and those that it takes alone can be ` +
        'lost when the group runs again. Use gantry start --replicas, or dissolve the group (docs/operate/cluster-changes.md#replicas)',
    ];
  }
  const others = furtherStores(folder);
  if (others.length === 0) return [];
  return [`this broker does not serve the messages in ${others.join(', ')}; gantry start --brokers serves all`];
}

function foldersIn(path: string): string[] {
  if (fs.statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  return fs.readdirSync(path).map((name) => `${path}/${name}`);
}

/** A file of the log begins with the length of its first record, or with zeros if it has none. */
export function holdsMessages(store: string): boolean {
  if (!fs.statSync(store, { throwIfNoEntry: false })?.isDirectory()) return false;
  return foldersIn(`${store}/commitlog`)
    .filter((path) => /\d{20}$/.test(path))
    .some((path) => {
      const head = Buffer.alloc(8);
      const fd = fs.openSync(path, 'r');
      try {
        fs.readSync(fd, head, 0, head.length, 0);
      } finally {
        fs.closeSync(fd);
      }
      return head.some((byte) => byte !== 0);
    });
}
