// conf/*.conf and a part of the manual are made from the tables of settings. These tests fail if they are out of date.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import {
  CHART_SETTINGS,
  COMPATIBILITY_PAGE,
  renderChartSettings,
  renderConfFiles,
  withMissingSettings,
} from '../../scripts/make-conf.ts';
import { CHECKOUT } from '../../src/common/checkout.test.support.ts';
import { readBrokerSettings, readContainerSettings, readNamesrvSettings } from '../../src/common/config/index.ts';

for (const [path, text] of Object.entries(renderConfFiles())) {
  test(`${path} is what the tables say (npm run conf makes it anew)`, () => {
    assert.equal(readFileSync(`${CHECKOUT}/${path}`, 'utf8'), text);
  });

  test(`${path} is read without a warning, as it is and with every default uncommented`, () => {
    const read = path.includes('namesrv')
      ? readNamesrvSettings
      : path.includes('container')
        ? readContainerSettings
        : readBrokerSettings;
    const uncommented = text.replace(/^#(?=\w+=.)/gm, '');
    for (const variant of [text, uncommented]) {
      assert.deepEqual(read({ file: { path, text: variant }, strict: true }).warnings, []);
    }
  });
}

test(`${COMPATIBILITY_PAGE} lists the missing settings (npm run conf makes the list anew)`, () => {
  const page = readFileSync(`${CHECKOUT}/${COMPATIBILITY_PAGE}`, 'utf8');
  assert.equal(page, withMissingSettings(page));
  assert.match(page, /^\| `duplicationEnable` \|.*stops the start/m);
});

test(`${CHART_SETTINGS} is what the tables say (npm run conf makes it anew)`, () => {
  assert.equal(readFileSync(`${CHECKOUT}/${CHART_SETTINGS}`, 'utf8'), renderChartSettings());
});
