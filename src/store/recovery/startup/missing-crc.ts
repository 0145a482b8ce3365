// Under forceVerifyPropCRC, a record that was stored without enabledAppendPropCRC fails the check of a start. Unlike
// RocketMQ, which truncates the log at that intact record, Gantry refuses the start and names the setting.

import { crc32, GantryError } from '../../../common/index.ts';
import { CRC_PROPERTY_BYTES, resemblesCrcProperty, Verify } from '../../../message/index.ts';
import { looksTorn, recordLike } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';

/**
 * Looks at the record at which a scan with `verify` has ended.
 * @throws GantryError CONFIG_VALUE if the record is intact, and only lacks the property CRC.
 */
export function checkHasPropertyCrc(files: readonly SegmentFile[], offset: number, verify: Verify): void {
  const file = verify === Verify.PROPERTY_CRC ? segmentAt(files, offset) : undefined;
  const found = file && recordLike(file, offset, Verify.BODY_CRC);
  if (file === undefined || found === undefined) return;
  const { bytes, record } = found;
  const start = record.propertiesEnd - record.totalSize;
  if (looksTorn(bytes, record, start, offset - file.base)) return;
  const block = record.propertiesEnd - CRC_PROPERTY_BYTES;
  if (block >= record.propertiesStart && resemblesCrcProperty(bytes, block, crc32(bytes, start, block))) return;
  throw new GantryError(
    'CONFIG_VALUE',
    `forceVerifyPropCRC=true needs a checksum of the properties in every record, but the record at byte ` +
      `${offset - file.base} of ${file.path} was stored without one. The log was not changed. Set ` +
      'forceVerifyPropCRC=false, and run with enabledAppendPropCRC=true until the older messages have expired',
  );
}
