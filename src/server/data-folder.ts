// GANTRY_DATA_DIR names the folder that outlives a container. The image sets it to its volume.

import { existsSync, readdirSync, statSync } from 'node:fs';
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

/** Names a store that is mounted into the image, and that the broker does not use. */
export function warningsOfUnusedStore(store: string, places: readonly string[] = ROCKETMQ_STORES): string[] {
  if (!process.env['GANTRY_DATA_DIR']) return [];
  return places
    .filter((place) => existsSync(place) && relative(place, store).startsWith('..'))
    .map(
      (place) =>
        `${place} is mounted, but this broker's store is ${store}: add --store ${place} and run as its owner, or ` +
        'build the image with --target rocketmq',
    );
}

function deviceOf(path: string): number | undefined {
  return existsSync(path) || dirname(path) === path ? attempt(() => statSync(path).dev) : deviceOf(dirname(path));
}
