// `npm start` ended by a signal: whatever npm and its shell do with it, the broker stops in order.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CHECKOUT } from '../common/checkout.test.support.ts';

const program = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));
const base = mkdtempSync(`${tmpdir()}/gantry-npm-`);
after(() => rmSync(base, { recursive: true, force: true }));

const WAYS: ReadonlyArray<[string, NodeJS.Signals, 'npm' | 'group', string[]]> = [
  ['SIGTERM to npm', 'SIGTERM', 'npm', ['start', '--']],
  ['SIGINT to npm', 'SIGINT', 'npm', ['start', '--']],
  ['SIGHUP to npm', 'SIGHUP', 'npm', ['start', '--']],
  ['SIGKILL to npm', 'SIGKILL', 'npm', ['start', '--']],
  ['Ctrl-C, which all get and npm hands on', 'SIGINT', 'group', ['start', '--']],
  [
    'SIGKILL to npm behind another shell',
    'SIGKILL',
    'npm',
    ['exec', '-c', `node ${program} start --store "$STORE" --port 0 --namesrv-port 0`],
  ],
];

describe('a broker that npm has started ends with npm', { concurrency: 2 }, () => {
  for (const [name, signal, target, words] of WAYS) {
    test(name, async () => {
      const store = `${base}/${name.replaceAll(/\W+/g, '-')}`;
      const args = words[0] === 'start' ? [...words, '--store', store, '--port', '0', '--namesrv-port', '0'] : words;
      const npm = spawn('npm', args, {
        cwd: CHECKOUT,
        detached: true,
        env: { ...process.env, STORE: store },
        timeout: 60_000,
      });
      try {
        let text = '';
        npm.stdout.setEncoding('utf8');
        for await (const part of npm.stdout) {
          text += part;
          if (!text.includes('Ctrl-C stops it')) continue;
          assert.ok(existsSync(`${store}/abort`), 'it runs');
          process.kill(target === 'npm' ? npm.pid! : -npm.pid!, signal);
          break;
        }
        assert.match(text, /Ctrl-C stops it/);
        // The broker has the other end of these, too.
        npm.stderr.resume();
        await new Promise((resolve) => npm.stderr.on('close', resolve));
        assert.ok(!existsSync(`${store}/abort`), 'it has stopped in order');
      } finally {
        try {
          process.kill(-npm.pid!, 'SIGKILL');
        } catch {
          // All have ended.
        }
      }
    });
  }
});
