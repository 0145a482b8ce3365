import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { CHECKOUT } from '../checkout.test.support.ts';
import { GantryError } from '../errors.ts';
import { decodeProperties } from './properties.ts';
import { PROXY_SETTINGS } from './proxy-settings.ts';
import { readProxySettings } from './roles.ts';

test("the table knows every key of RocketMQ 5.5.0's proxy with its type and default", () => {
  const text = readFileSync(`${CHECKOUT}/test/fixtures/config/rocketmq-5.5.0-proxy-settings.tsv`, 'utf8');
  const rows = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  const ours = PROXY_SETTINGS.settings.filter(({ key }) => key.startsWith('gantry'));
  assert.equal(rows.length, PROXY_SETTINGS.settings.length - ours.length);
  for (const row of rows) {
    const [key, type, value] = row.split('\t') as [string, string, string];
    const setting = PROXY_SETTINGS.settings.find((one) => one.key === key);
    assert.ok(setting, key);
    if (typeof setting.type === 'string') assert.equal(setting.type, type, key);
    if (value !== 'host' && value !== 'null') assert.equal(String(setting.rocketmq ?? setting.default), value, key);
  }
});

test('rmq-proxy.json is read as it is: comments, a comma too many, numbers and texts', () => {
  const saved = `\uFEFF// ours
{
  "grpcServerPort": 18081, /* not 8081 */
  "namesrvAddr": "10.0.0.1:9876;10.0.0.2:9876",
  "metricsPromExporterHost": "http://x",
  "grpcPort": 1,
}`;
  const { text } = decodeProperties(Buffer.from(saved));
  const settings = readProxySettings({ file: { path: 'rmq-proxy.json', text } });
  assert.equal(settings.number('grpcServerPort'), 18_081);
  assert.equal(settings.text('namesrvAddr'), '10.0.0.1:9876;10.0.0.2:9876');
  assert.equal(settings.origin('grpcServerPort'), 'rmq-proxy.json line 3');
  assert.ok(settings.warnings.some((warning) => warning.includes('grpcPort (line 6')));
  assert.throws(
    () => readProxySettings({ file: { path: 'rmq-proxy.json', text: '{"grpcServerPort": 1 2}' } }),
    (error) => error instanceof GantryError && error.code === 'CONFIG_FILE',
  );
});

test('a JSON file with text before its object is refused, and not read as lines of key=value', () => {
  const object = '{\n  "authenticationEnabled": true\n}\n';
  for (const text of [`\`\`\`json\n${object}\`\`\`\n`, `# ours\n${object}`, `[${object}]`]) {
    assert.throws(() => readProxySettings({ file: { path: 'conf/rmq-proxy.json', text } }), {
      code: 'CONFIG_FILE',
      message: /^conf\/rmq-proxy\.json is not (a )?JSON/,
    });
  }
});
