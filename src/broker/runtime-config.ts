// Shows and changes settings while the broker runs. A change takes effect in memory and is written into the file that
// the broker was started with. Only the line of that setting is changed or added; comments and order stay.
//
// Unlike RocketMQ, it doesn't overwrite the file with all settings, and it refuses unknown names and invalid values.
// RocketMQ calls this Configuration.

import { availableParallelism } from 'node:os';
import {
  allowedValues,
  decodeProperties,
  editProperties,
  parseProperties,
  parseValue,
  type Settings,
} from '../common/config/index.ts';
import { errorText, GantryError, type Logger } from '../common/index.ts';
import { type FileSystem, readWhole, saveDurably } from '../io/index.ts';
import { DataVersion } from './data-version.ts';

export interface RuntimeConfigOptions {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly nowMs: number;
  /** The settings that the broker was started with, and their file. */
  readonly settings: Settings;
  /** The objects from which the parts of the broker read their settings. */
  readonly tables: readonly object[];
  /** Names of settings that can't be changed, separated by `;`. */
  readonly blackList: string;
}

export class RuntimeConfig {
  readonly dataVersion: DataVersion;
  readonly #options: RuntimeConfigOptions;
  #forNextStart: Record<string, unknown> = {};

  constructor(options: RuntimeConfigOptions) {
    this.#options = options;
    this.dataVersion = new DataVersion(options.nowMs);
  }

  /** The current value of a setting. */
  value(name: string): string | number | boolean | null {
    return this.#options.settings.value(name);
  }

  /** Returns all current settings as lines `name=value`, ordered by name. */
  text(): string {
    const values = new Map(this.#options.settings.entries());
    for (const table of this.#options.tables) {
      for (const [name, value] of Object.entries(table)) if (value !== null) values.set(name, String(value));
    }
    // As in RocketMQ, the default is the number of processors. mqadmin exportMetrics reads that number from here.
    if (!values.has('clientCallbackExecutorThreads')) {
      values.set('clientCallbackExecutorThreads', String(availableParallelism()));
    }
    return [...values.keys()]
      .sort()
      .map((name) => `${name}=${values.get(name)}\n`)
      .join('');
  }

  /**
   * Changes all given settings, or none if one is invalid. `body` has the format of a properties file. Returns the
   * names.
   * @throws GantryError CONFIG_VALUE or CONFIG_UNSUPPORTED: responseCode 16 for a setting that can't be changed, 1 for
   * an unknown name or an invalid value; IO or DISK_FULL if the file can't be saved, in which case the change lasts
   * until the next start
   */
  update(body: Uint8Array, from: string, nowMs: number): string[] {
    const changes = parseProperties(decodeProperties(body).text, 'the request');
    this.#requireAllowed(changes);
    this.#takeOver(changes, from);
    this.dataVersion.next(nowMs);
    this.#options.logger.info(
      'settings are changed',
      Object.fromEntries(changes.map(({ key, value }) => [key, value])),
    );
    this.#save(changes, 'in effect until the next start, but not saved');
    return changes.map(({ key }) => key);
  }

  /**
   * Saves settings that only a start reads. `accept` gets all values that were saved in this way, and throws to refuse
   * them.
   * @throws GantryError as `update` does, and also if the broker has no configuration file.
   */
  saveForNextStart(changes: ReadonlyArray<{ key: string; value: string }>, accept: (values: object) => void): void {
    const { settings, logger } = this.#options;
    this.#requireAllowed(changes);
    const values = { ...this.#forNextStart };
    for (const { key, value } of changes) {
      values[key] = parseValue(settings.setting(key), value);
      if (values[key] === undefined)
        throw new GantryError(
          'CONFIG_VALUE',
          `${key}=${value} is not allowed: use ${allowedValues(settings.setting(key))}`,
        );
    }
    accept(values);
    if (settings.file === undefined) {
      const text = 'these settings need a restart, and the broker has no configuration file to save them in';
      throw new GantryError('CONFIG_UNSUPPORTED', text, { responseCode: 16 });
    }
    this.#save(changes, 'not saved');
    this.#forNextStart = values;
    logger.info(
      'settings are saved for the next start',
      Object.fromEntries(changes.map(({ key, value }) => [key, value])),
    );
  }

  #requireAllowed(changes: ReadonlyArray<{ key: string }>): void {
    const blackList = this.#options.blackList.split(';');
    if (changes.some(({ key }) => blackList.includes(key))) {
      throw new GantryError('CONFIG_UNSUPPORTED', 'Can not update config in black list. (configBlackList)', {
        responseCode: 16,
      });
    }
  }

  #takeOver(changes: ReadonlyArray<{ key: string; value: string }>, from: string): void {
    const { settings, tables } = this.#options;
    const undo: Array<{ key: string; value: string; origin: string }> = [];
    const typed = new Map<string, string | number | boolean | null>();
    try {
      for (const { key, value } of changes) {
        const before = settings.knows(key) ? String(settings.value(key) ?? '') : '';
        const origin = settings.knows(key) ? settings.origin(key) : '';
        typed.set(key, settings.change(key, value, from));
        undo.push({ key, value: before, origin });
      }
      if (typed.get('popConsumerKVServiceEnable') === true && settings.value('popConsumerKVServiceInit') !== true) {
        const text = 'popConsumerKVServiceEnable=true needs a start with popConsumerKVServiceInit=true';
        throw new GantryError('CONFIG_UNSUPPORTED', text, { responseCode: 16 });
      }
    } catch (error) {
      for (const { key, value, origin } of undo.reverse()) settings.change(key, value, origin);
      throw error;
    }
    for (const [key, value] of typed) {
      for (const table of tables) {
        if (Object.hasOwn(table, key)) (table as Record<string, unknown>)[key] = value;
      }
    }
  }

  #save(changes: ReadonlyArray<{ key: string; value: string }>, ifFailed: string): void {
    const { settings, fs, logger } = this.#options;
    const path = settings.file?.path;
    if (path === undefined) {
      logger.warn('the broker was started without a file of settings: the change lasts until it stops');
      return;
    }
    try {
      const { text, encoding } = decodeProperties(readWhole(fs, path) ?? new Uint8Array(0));
      const edited = changes.reduce((before, { key, value }) => editProperties(before, key, value), text);
      saveDurably(fs, path, Buffer.from(edited, encoding));
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      throw new GantryError(error.code, `${ifFailed}: ${errorText(error)}`, {
        cause: error,
      });
    }
  }
}
