// Formats a stored message in the ways that the store commands offer.

import { isUtf8 } from 'node:buffer';
import { bytesText, timeText } from '../../common/index.ts';
import { describeRecord, MIN_RECORD_BYTES, PropertyName, type StoredMessage } from '../../message/index.ts';
import { messageToJson, type StoreDirectory } from '../../offline/index.ts';
import { cutText, paint, safeText, table, textWidth } from '../../server/terminal/index.ts';

const BODY_WIDTH = 80;
const HEX_BYTES = 16;
const MAX_RECORD_BYTES = 128 * 1024 * 1024;
/** If a record's size field is damaged, this many bytes are shown. */
const GUESSED_BYTES = 512;

export interface Format {
  json?: boolean;
  raw?: boolean;
  hex?: boolean;
}

export function jsonLine(message: StoredMessage): string {
  return safeText(JSON.stringify(messageToJson(message)));
}

export function messageFormat(format: Format): (message: StoredMessage, store: StoreDirectory) => string | Uint8Array {
  return format.hex ? (message, store) => recordText(store, message.physicalOffset, format) : lineFormat(format);
}

/** These formats need only the message, so they also serve `gantry topics cat`. */
export function lineFormat(format: Format): (message: StoredMessage) => string | Uint8Array {
  if (format.json) return jsonLine;
  if (!format.raw) return tableRows();
  return ({ body }) =>
    process.stdout.isTTY ? Buffer.from(body).toString().split('\n').map(safeText).join('\n') : body;
}

/** Rows are printed as they are found, so a column grows when a wider cell comes. */
function tableRows(): (message: StoredMessage) => string {
  const widths = [24, 16, 5, 8, 6, 12];
  const line = (cells: string[]): string =>
    cells
      .map((cell, i) => {
        const padding = ' '.repeat(Math.max(0, (widths[i] ?? 0) - textWidth(cell)));
        return i === 2 || i === 3 ? padding + cell : cell + padding;
      })
      .join('  ')
      .trimEnd();
  let rows = 0;
  return ({ storeTimestamp, topic, queueId, queueOffset, properties, body }) => {
    const labels = [PropertyName.TAGS, PropertyName.KEYS].map((name) =>
      cutText(safeText(properties.get(name) ?? '-'), 24),
    );
    const cells = [timeText(storeTimestamp), safeText(topic), String(queueId), String(queueOffset), ...labels];
    for (const [i, cell] of cells.entries()) widths[i] = Math.max(widths[i]!, textWidth(cell));
    const text = isUtf8(body)
      ? Buffer.from(body.subarray(0, 4 * BODY_WIDTH)).toString()
      : `(${bytesText(body.length)}, not text)`;
    const row = line([...cells, cutText(safeText(text), BODY_WIDTH)]);
    return rows++ > 0
      ? row
      : `${paint('bold', line(['STORED', 'TOPIC', 'QUEUE', 'OFFSET', 'TAG', 'KEYS', 'BODY']))}\n${row}`;
  };
}

/** Describes the record at a physical offset, field by field. */
export function recordText(store: StoreDirectory, offset: number, { json }: Format): string {
  const { bytes, file, byte } = store.keptRecordAt(offset) ?? bytesInLog(store, offset);
  const fields = describeRecord(bytes).map((field) => ({
    ...field,
    hex: bytes.toString('hex', field.start, field.start + field.length),
  }));
  if (json) return safeText(JSON.stringify({ file, byte, fields }));
  const rows = table(fields, [
    { title: 'AT', text: ({ start }) => String(start), right: true },
    { title: 'FIELD', text: ({ name }) => name, style: () => 'cyan' },
    { title: 'BYTES', text: ({ hex }) => hex, maxWidth: 2 * HEX_BYTES + 1 },
    { title: 'VALUE', text: ({ value }) => value },
  ]);
  return `${safeText(file)}: byte ${byte}\n${rows}\n`;
}

/** The record may be corrupt. */
function bytesInLog({ log }: StoreDirectory, offset: number): { bytes: Buffer; file: string; byte: number } {
  const size = log.read(offset, Buffer.alloc(4)).readInt32BE(0);
  const isCredible = size >= MIN_RECORD_BYTES && size <= Math.min(log.fileBytes, MAX_RECORD_BYTES);
  return { ...log.faultAt(offset, ''), bytes: log.read(offset, Buffer.alloc(isCredible ? size : GUESSED_BYTES)) };
}
