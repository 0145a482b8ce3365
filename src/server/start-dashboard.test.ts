import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, NO_FAIL_STOP } from '../common/index.ts';
import { ApiClient } from '../monitoring/dashboard/dashboard.test.support.ts';
import { startBroker } from '../testing/index.ts';
import { brokerOf } from '../testing/whole.test.support.ts';
import { type BrokerOptions, brokerSettings } from './server-settings.ts';
import { openDashboard } from './start-dashboard.ts';

test('the dashboard follows its options, and only a port that was asked for must be free', async (t) => {
  const mq = await startBroker();
  t.after(() => mq.stop());
  const logger = new CollectingLogger();
  const open = (given: Partial<BrokerOptions>, environment = {}, isDefault = false) => {
    const options: BrokerOptions = { logLevel: 'info', ...given };
    const settings = brokerSettings(options, environment);
    if (isDefault) t.mock.method(settings, 'isGiven', () => false);
    return openDashboard(
      { settings, options, environment },
      { broker: brokerOf(mq) },
      { push: (step) => t.after(step) },
      logger,
      NO_FAIL_STOP,
    );
  };
  assert.equal(await open({ dashboard: false }), undefined);

  const made = (await open({ port: '0' }))!;
  await new ApiClient(made.url).logIn(made.password);
  const chosen = (await open({ port: '0' }, { GANTRY_DASHBOARD_PASSWORD: 'mine' }))!;
  assert.equal(chosen.password, undefined);
  await new ApiClient(chosen.url).logIn('mine');

  const taken = { dashboardPort: new URL(made.url).port };
  await assert.rejects(open(taken), { code: 'PORT_TAKEN' });
  assert.equal(await open(taken, {}, true), undefined);
  assert.match(JSON.stringify(logger.lines), /is in use: the dashboard is not served; .* --dashboard-port/);
});
