// Keeps accounts as events in a directory, without a broker. Twenty transfers run at once, and no account is overdrawn.
//
//   node dist/examples/ledger.js [directory]

import { Store } from 'gantry/store';

const topic = 'ledger';
await using store = await Store.open(process.argv[2] ?? './my-ledger');

/** Folds an account's events. `id` names the last of them. */
async function load(account: string): Promise<{ balance: number; id: string | null }> {
  const state = { balance: 0, id: null as string | null };
  for await (const { body, id } of store.readByKey(topic, account)) {
    state.balance += Number(body.toString());
    state.id = id;
  }
  return state;
}

/** Returns false if the money is not there. A crash keeps both events or neither. */
async function transfer(from: string, to: string, amount: number): Promise<boolean> {
  for (;;) {
    const { balance, id } = await load(from);
    if (balance < amount) return false;
    const debit = { topic, keys: from, body: `${-amount}` };
    const credit = { topic, keys: to, body: `${amount}` };
    try {
      await store.commit([debit, credit], { ifLast: [{ topic, key: from, id }] });
      return true;
    } catch (error) {
      // Another transfer has changed the account since it was read.
      if ((error as { code?: string }).code !== 'CONFLICT') throw error;
    }
  }
}

await store.append({ topic, keys: 'cash', body: '100' });
const results = await Promise.all(Array.from({ length: 20 }, () => transfer('cash', 'savings', 15)));
console.log(`${results.filter(Boolean).length} of 20 transfers were covered`);
for (const account of ['cash', 'savings']) console.log(`${account}: ${(await load(account)).balance}`);
