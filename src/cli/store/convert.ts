// Runs `gantry store convert`.

import { resolve } from 'node:path';
import { countOf } from '../../common/index.ts';
import { convertStore } from '../../offline/index.ts';
import { print, printJson, usage } from '../../server/terminal/index.ts';
import { openStore, requireOutside, type StoreOptions, withLock, withProgress } from './open.ts';

interface Options extends StoreOptions {
  to: string;
  layout: 'plain' | 'dledger';
  dLegerSelfId: string;
}

export async function convert(directory: string, options: Options): Promise<void> {
  if (!/^[A-Za-z]\d{1,9}$/.test(options.dLegerSelfId)) {
    usage('--dLegerSelfId must be a letter and a number, such as n0');
  }
  const dLegerSelfId = options.layout === 'dledger' ? options.dLegerSelfId : undefined;
  const to = resolve(options.to);
  const records = await withLock(await openStore(directory, options), true, (store) => {
    requireOutside(store, to);
    return withProgress('converting', (progress) => convertStore(store, to, { dLegerSelfId, progress }));
  });
  if (options.json) return printJson({ to, layout: options.layout, records });
  print(`${countOf(records, 'record')} copied and checked. Start the broker with:`);
  print(`  storePathRootDir=${to}\n  enableDLegerCommitLog=${dLegerSelfId !== undefined}`);
  if (dLegerSelfId !== undefined) print(`  dLegerSelfId=${dLegerSelfId}`);
}
