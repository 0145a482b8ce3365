// Builds what the page shows of one message, and the download of its body.

import { copyIn, textOf, traceOnBroker } from '../../../broker/index.ts';
import { describeRecord, SysFlag, withRealId } from '../../../message/index.ts';
import type { BrokerTrace } from '../../../protocol/index.ts';
import type { MessageDetail } from '../api.ts';
import type { Call } from './call.ts';
import { deadLetterOrigin } from './dead-letters.ts';
import type { MessageSourceCall } from './message-source.ts';
import { messageRow, requested, unpacked } from './records.ts';

const MAX_UNPACKED_BYTES = 16 * 1024 * 1024;
const SHOWN_BODY_BYTES = 64 * 1024;
const SHOWN_FIELD_BYTES = 256;

export async function message(
  call: MessageSourceCall,
): Promise<Omit<MessageDetail, 'groups' | 'heldFor' | 'trace'> & { sentTo?: string }> {
  const { record, message: stored } = await requested(call);
  const { bytes, fault } = unpacked(stored, MAX_UNPACKED_BYTES);
  const text = textOf(bytes, SHOWN_BODY_BYTES);
  const compressed = (stored.sysFlag & SysFlag.COMPRESSED) !== 0;
  return {
    // A delayed retry is stored under an id of its own, but it is shown and traced by the id of its message.
    ...messageRow(withRealId(stored)),
    offsetId: stored.offsetMessageId,
    bornHost: stored.bornHost,
    retries: stored.reconsumeTimes,
    properties: [...stored.properties],
    body: { bytes: bytes.length, compressed, cut: bytes.length > SHOWN_BODY_BYTES, text, fault },
    fields: describeRecord(record).map((field) => {
      const shown = record.subarray(field.start, field.start + Math.min(field.length, SHOWN_FIELD_BYTES));
      return { ...field, value: field.value.slice(0, SHOWN_FIELD_BYTES), hex: Buffer.from(shown).toString('hex') };
    }),
    sentTo: copyIn(stored).sentTo,
    deadLetter: deadLetterOrigin(stored),
  };
}

export function trace({ context, input, user }: Call): Promise<BrokerTrace> {
  return traceOnBroker(context, input.required('key'), input.required('topic'), (need) => user.has(need));
}

export async function body(call: MessageSourceCall): Promise<{ base64: string }> {
  const { bytes } = unpacked((await requested(call)).message, MAX_UNPACKED_BYTES);
  return { base64: Buffer.from(bytes).toString('base64') };
}
