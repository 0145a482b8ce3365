import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../common/index.ts';
import { RefreshingCache } from './refreshing-cache.ts';

test('what nobody has used for long is not served again, since it may have been deleted', async () => {
  const clock = new FakeClock();
  let value: string | undefined = 'old';
  const groups = new RefreshingCache(clock, 20_000, async () => value);
  assert.equal(await groups.fresh('G'), 'old');
  value = undefined;
  clock.advance(19_000);
  assert.equal(groups.known('G'), 'old');
  clock.advance(60_000);
  assert.equal(groups.known('G'), undefined);
  assert.equal(await groups.fresh('G'), undefined);
});

test('the cached value serves while look-ups fail or hang', async () => {
  const clock = new FakeClock();
  let answer = (): Promise<string> => Promise.resolve('old');
  const routes = new RefreshingCache(clock, 20_000, () => answer());
  await routes.fresh('T');
  answer = () => Promise.reject(new Error('no name server answers'));
  assert.equal(await routes.fresh('T'), 'old');
  await assert.rejects(routes.fresh('other'), /no name server/);
  answer = () => new Promise(() => {});
  const waiting = routes.fresh('T');
  clock.advance(500);
  assert.equal(await waiting, 'old');
});
