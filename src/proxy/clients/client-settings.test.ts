import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readProxySettings } from '../../common/config/index.ts';
import type { Settings } from '../protocol/types.ts';
import { defaultProxyConfig } from '../proxy-config.ts';
import { consumerSettings, producerSettings, UNKNOWN_GROUP } from './client-settings.ts';

const accessPoint = { scheme: 1, addresses: [{ host: '127.0.0.1', port: 8081 }] };
const own: Settings = {
  clientType: 1,
  accessPoint,
  backoffPolicy: null,
  requestTimeout: null,
  userAgent: null,
  metric: null,
};
const read = (values: object) => readProxySettings({ file: { path: 'rmq-proxy.json', text: JSON.stringify(values) } });

test('metricCollectorMode tells producers and consumers where to report their metrics', () => {
  const collector = { scheme: 3, addresses: [{ host: 'localhost', port: 4317 }] };
  for (const [metricCollectorMode, metric] of [
    ['off', { on: false }],
    ['ON', { on: true, endpoints: collector }],
    ['proxy', { on: true, endpoints: accessPoint }],
  ] as const) {
    const config = read({ metricCollectorMode, metricCollectorAddress: 'localhost:4317' }).fill(defaultProxyConfig());
    assert.deepEqual(producerSettings(config, own).metric, metric);
    assert.deepEqual(consumerSettings(config, own, UNKNOWN_GROUP).metric, metric);
  }
  assert.throws(() => read({ metricCollectorMode: 'on' }), /needs one host:port in metricCollectorAddress/);
});
