// GANTRY_DATA_DIR names the folder that outlives a container. The image sets it to its volume.
//
// So that no data is lost with the container, a broker warns if a volume is mounted at `/home/rocketmq/store`,
// `/root/store` or `/opt/store` while the broker's store is elsewhere.

import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { attempt } from '../common/index.ts';

/**
 * Returns where a server keeps data whose place no setting names: `inside` the data folder, or else at the `usual` place.
 * Data that is at the usual place already stays there.
 */
export function defaultFolder(usual: string, inside = ''): string {
  const data = process.env['GANTRY_DATA_DIR'];
  if (!data || attempt(() => readdirSync(usual).length > 0)) return usual;
  // So does an empty volume that was mounted there for this purpose.
  return deviceOf(usual) === deviceOf(dirname(usual)) ? join(data, inside) : usual;
}

/** Warns of a store in the container's own file system. */
export function warningsOfPlace(store: string): string[] {
  const data = process.env['GANTRY_DATA_DIR'];
  if (!data || !relative(data, store).startsWith('..') || deviceOf(store) !== deviceOf('/')) return [];
  return [
    `the store ${store} is neither in ${data} nor on another volume, so it is lost with this container: move it, and ` +
      'correct storePathRootDir or --store',
  ];
}

/** Compose files for RocketMQ's images mount the store at one of these places. */
const ROCKETMQ_STORES = ['/home/rocketmq/store', '/root/store', '/opt/store'];

/** Names a store that is mounted into the default image, and that the broker does not use. */
export function warningsOfUnusedStore(store: string, places: readonly string[] = ROCKETMQ_STORES): string[] {
  if (!process.env['GANTRY_DATA_DIR']) return [];
  const adviceFor = (place: string): string =>
    `add --store ${place} and run as its owner, or build the image with --target rocketmq`;
  return unusedAmong(places.filter(existsSync), store, adviceFor);
}

/**
 * Does the same under the names of RocketMQ's scripts, whose store follows the user's home. In their image one of the
 * places always exists and another may be closed to the user, so only the table of mounts tells what is mounted.
 */
export function warningsOfUnusedMount(store: string, mountInfo?: string): string[] {
  // The default image has its own warning.
  if (process.env['GANTRY_DATA_DIR']) return [];
  const mounted = ROCKETMQ_STORES.filter((place) => isMountPoint(place, mountInfo));
  return unusedAmong(mounted, store, (place) => `mount the volume at ${store}, or set storePathRootDir=${place}`);
}

/** Only Linux tells. A device number does not, since the files of an overlay may each have that of their layer. */
export function isMountPoint(
  path: string,
  mountInfo: string = attempt(() => readFileSync('/proc/self/mountinfo', 'utf8')) ?? '',
): boolean {
  const escaped = path.replace(
    /[ \t\n\\]/g,
    (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`,
  );
  return mountInfo.split('\n').some((line) => line.split(' ')[4] === escaped);
}

function unusedAmong(mounted: readonly string[], store: string, adviceFor: (place: string) => string): string[] {
  const realStore = attempt(() => realpathSync(store)) ?? store;
  return mounted
    .filter((place) => [store, realStore].every((path) => relative(place, path).startsWith('..')))
    .map((place) => `${place} is mounted, but this broker's store is ${store}: ${adviceFor(place)}`);
}

function deviceOf(path: string): number | undefined {
  return existsSync(path) || dirname(path) === path ? attempt(() => statSync(path).dev) : deviceOf(dirname(path));
}
