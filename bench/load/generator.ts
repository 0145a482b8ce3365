// Runs one load in a process of its own, and prints its figures as JSON:
//
//   generator.js send|pull|pop|transactions|delays OPTIONS_AS_JSON

import { errorText } from '../../src/common/index.ts';
import { delayLoad } from './delay-load.ts';
import { loadOn, type PullOptions, type SendOptions } from './drive.ts';
import { popLoad } from './pop-load.ts';
import { transactionLoad } from './transaction-load.ts';

const LOADS: Record<string, (options: never) => Promise<object>> = {
  send: async (options: SendOptions) =>
    (await loadOn(options, { ...options, send: { tags: !options.keys, ...options } })).sends.statistics(),
  pull: async (options: PullOptions) => {
    const read = { ...options, topics: 1, group: 'GID_bench', mode: 'repeat', tags: false } as const;
    return (await loadOn(options, { ...options, read })).reads.statistics();
  },
  pop: popLoad,
  transactions: transactionLoad,
  delays: delayLoad,
};

const [command = '', json = ''] = process.argv.slice(2);
try {
  process.stdout.write(`${JSON.stringify(await LOADS[command]!(JSON.parse(json) as never))}\n`);
  process.exit(0);
} catch (error) {
  process.stderr.write(`generator: ${errorText(error)}\n`);
  process.exit(1);
}
