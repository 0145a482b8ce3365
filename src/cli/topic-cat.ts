// Runs `gantry topics cat`.

import { expectMasters, scanTopic } from '../client/index.ts';
import { bodyContaining, type MessageSelection, type StoredMessage } from '../message/index.ts';
import { Progress } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';
import { type Format, lineFormat } from './store/message-text.ts';
import { LineWriter } from './store/output.ts';

export interface CatOptions extends MessageSelection, Format {
  contains?: string;
  ignoreCase?: boolean;
  count?: number;
}

export async function catTopic(cluster: Cluster, topic: string, options: CatOptions): Promise<void> {
  const { contains, count = Number.POSITIVE_INFINITY } = options;
  if (cluster.onlyAddress === undefined) await expectMasters(cluster, await cluster.routes(), topic);
  const queues = await cluster.queues(topic);
  const wanted = contains === undefined ? options : { ...options, body: bodyContaining(contains, options) };
  const bar = new Progress('reading');
  const lines = new LineWriter();
  const format = lineFormat(options);
  let packed: string | undefined;
  let printed = 0;
  const batches = scanTopic(cluster, queues, wanted, {
    progress: (done, total) => bar.update(done, total),
    onPacked(reason) {
      packed = reason;
    },
  });
  try {
    for await (const batch of batches) {
      if (batch.length > 0 && process.stdout.isTTY) bar.end();
      printed += await lines.writeAll<StoredMessage>(batch, format, count - printed);
      if (printed >= count || lines.isClosed) break;
    }
  } finally {
    bar.end();
  }
  if (printed === 0) process.stderr.write('No message was found.\n');
  if (packed !== undefined) process.stderr.write(`note: some bodies were taken as they are stored: ${packed}\n`);
}
