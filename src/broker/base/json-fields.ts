// The readers of JSON fields for the broker's tables and requests: the common ones, and that of a table's version.

import { type JsonObject, readInteger, readObject } from '../../common/index.ts';
import type { VersionFields } from './data-version.ts';

export {
  readBoolean,
  readInt32,
  readInteger,
  readIntegerMap,
  readList,
  readObject,
  readStringMap,
  readTable,
  readText,
  toInteger,
} from '../../common/index.ts';

export function readDataVersion(json: JsonObject): VersionFields | undefined {
  const version = readObject(json, 'dataVersion');
  if (version === undefined) return undefined;
  return {
    stateVersion: readInteger(version, 'stateVersion') ?? 0,
    timestamp: readInteger(version, 'timestamp') ?? 0,
    counter: readInteger(version, 'counter') ?? 0,
  };
}
