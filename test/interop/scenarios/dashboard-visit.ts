// What the scenarios of the dashboard share.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { BrowserContextOptions, Locator, Page } from 'playwright-core';
import { type ApiClient, PASSWORD } from '../../../src/monitoring/dashboard/dashboard.test.support.ts';
import { launchBrowser } from '../browser.ts';
import type { Scenario } from '../runner.ts';

export const PHONE: BrowserContextOptions = { viewport: { width: 360, height: 740 }, hasTouch: true };
export const LOOKS: Record<string, BrowserContextOptions> = {
  light: {},
  'dark-chinese': { colorScheme: 'dark', locale: 'zh-CN' },
  'phone-dark': { ...PHONE, colorScheme: 'dark' },
  'phone-chinese': { ...PHONE, locale: 'zh-CN' },
};

export interface Visit {
  dir: string;
  open(url: string, look?: BrowserContextOptions): Promise<Page>;
  after(end: () => unknown): void;
}

/** Also fails if a page throws, opens an alert or breaks its content security policy. */
export function inBrowser(name: string, run: (visit: Visit) => Promise<void>): Scenario {
  return {
    name,
    async run({ dir }) {
      const browser = await launchBrowser();
      const ends: Array<() => unknown> = [];
      const faults: string[] = [];
      const open: Visit['open'] = async (url, look) => {
        const page = await browser.newPage({ locale: 'en-US', timezoneId: 'Asia/Shanghai', ...look });
        page.setDefaultTimeout(60_000);
        page.on('pageerror', (error) => faults.push(`${error.stack}`));
        page.on('dialog', (dialog) => faults.push(dialog.message()) && dialog.dismiss());
        page.on('console', (line) => line.text().includes('Content Security Policy') && faults.push(line.text()));
        await page.goto(url);
        return page;
      };
      try {
        await run({ dir, open, after: (end) => ends.unshift(end) });
      } finally {
        await browser.close();
        for (const end of ends) await end();
        assert.deepEqual(faults, []);
      }
    },
  };
}

export const button = (within: Page | Locator, name: string): Locator =>
  within.getByRole('button', { name, exact: true });
export const see = (page: Page, text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();

export async function logIn(page: Page, password: string = PASSWORD): Promise<void> {
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

/** Opens a page with the login of `api`. */
export async function openAsUser(
  visit: Visit,
  api: ApiClient,
  route: string,
  look?: BrowserContextOptions,
): Promise<Page> {
  if (api.token === '') await api.logIn();
  const origins = [{ origin: api.url, localStorage: [{ name: 'gantry.token', value: api.token }] }];
  const page = await visit.open(`${api.url}/#/${route}`, { ...look, storageState: { cookies: [], origins } });
  await page.getByRole('button', { name: /^(Log out|退出.*)$/ }).waitFor();
  return page;
}

export async function checkLayout(page: Page, name: string): Promise<void> {
  const folder = process.env['GANTRY_SCREENSHOTS'];
  if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
  assert.equal(await page.evaluate('document.documentElement.scrollWidth > innerWidth'), false, `${name} is too wide`);
}
