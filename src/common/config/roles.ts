// Reads the settings of a broker, a name server and a proxy, and makes the checks that need more than one setting.

import { addressServerUrl, GantryError, lookupOf, splitEntries } from '../index.ts';
import { checkDLedger } from './dledger-checks.ts';
import { checkReplication } from './replication-checks.ts';
import { Settings, type SettingsInput } from './settings.ts';
import { BROKER_TABLES, CONTAINER_TABLES, NAMESRV_TABLES, PROXY_TABLES } from './tables.ts';

/** Reads and checks the settings of a broker. @throws GantryError as the constructor of `Settings` does. */
export function readBrokerSettings(input: Omit<SettingsInput, 'tables'>): Settings {
  return new Settings({ ...input, tables: BROKER_TABLES, check: checkBroker });
}

function checkBroker(settings: Settings): void {
  checkIdentity(settings);
  checkReplication(settings);
  checkDLedger(settings);
  checkStore(settings);
  checkPop(settings);
  checkAddresses(settings, 'controllerAddr');
  checkAddresses(settings, 'haMasterAddress');
  checkNameServers(settings);
  if (settings.value('fetchNamesrvAddrByAddressServer') === true) {
    checkAddressServer(settings, 'rmqAddressServerDomain', 'rmqAddressServerSubGroup');
  }
}

/** Reads and checks the settings of a name server. @throws GantryError as the constructor of `Settings` does. */
export function readNamesrvSettings(input: Omit<SettingsInput, 'tables'>): Settings {
  return new Settings({
    ...input,
    tables: NAMESRV_TABLES,
    check: (settings) => checkNameServers(settings, 'gantryProductNamesrvAddr'),
  });
}

/** Reads and checks the settings of a broker container. @throws GantryError as the constructor of `Settings` does. */
export function readContainerSettings(input: Omit<SettingsInput, 'tables'>): Settings {
  return new Settings({ ...input, tables: CONTAINER_TABLES });
}

/** Reads and checks the settings of a proxy. @throws GantryError as the constructor of `Settings` does. */
export function readProxySettings(input: Omit<SettingsInput, 'tables'>): Settings {
  const settings = new Settings({ ...input, tables: PROXY_TABLES });
  checkNameServers(settings);
  if (settings.text('namesrvDomain') !== undefined) {
    checkAddressServer(settings, 'namesrvDomain', 'namesrvDomainSubgroup');
  }
  if (settings.text('metricCollectorMode')?.toLowerCase() === 'on') {
    const key = 'metricCollectorAddress';
    const addresses = parseAddressList(settings.text(key) ?? '', `${key} (${settings.origin(key)})`);
    if (addresses.length !== 1) refuse(settings, 'metricCollectorMode', `needs one host:port in ${key}`);
  }
  return settings;
}

function refuse(settings: Settings, key: string, why: string): never {
  throw new GantryError('CONFIG_VALUE', `${key}=${settings.value(key)} (${settings.origin(key)}) ${why}`);
}

function checkIdentity(settings: Settings): void {
  for (const key of ['brokerName', 'brokerClusterName']) {
    if (settings.isGiven(key) && settings.text(key) === undefined) refuse(settings, key, 'must not be empty');
  }
}

function checkPop(settings: Settings): void {
  const key = 'popConsumerFSServiceInit';
  if (settings.value(key) !== false || settings.value('popConsumerKVServiceEnable') === true) return;
  const why = 'without popConsumerKVServiceEnable no unacknowledged message is delivered again; remove this setting';
  throw new GantryError('CONFIG_UNSUPPORTED', `${key}=false (${settings.origin(key)}) is not supported: ${why}`);
}

const INDEX_FILE_HEAD = 40;
const INT_MAX = 2_147_483_647;

function checkStore(settings: Settings): void {
  const length = INDEX_FILE_HEAD + settings.number('maxHashSlotNum') * 4 + settings.number('maxIndexNum') * 20;
  if (length > INT_MAX) {
    const key = settings.isGiven('maxIndexNum') ? 'maxIndexNum' : 'maxHashSlotNum';
    refuse(
      settings,
      key,
      `is not allowed: each index file would have ${length} bytes, and at most ${INT_MAX} are possible; use a smaller number`,
    );
  }
  if (!/^\d+[smhd]( \d+[smhd])*$/.test(settings.text('messageDelayLevel') ?? '')) {
    refuse(settings, 'messageDelayLevel', 'is not allowed: use times such as 1s 5m 2h, with one space between two');
  }
  if (!/^([01]?\d|2[0-3])(;([01]?\d|2[0-3]))*;?$/.test(settings.text('deleteWhen') ?? '')) {
    refuse(settings, 'deleteWhen', 'is not allowed: use hours from 00 to 23, several with a semicolon');
  }
  for (const key of ['storePathRootDir', 'storePathCommitLog']) {
    const path = settings.text(key);
    if (path?.includes('${')) {
      settings.warnings.push(
        `${key}=${path} (${settings.origin(key)}): \${...} is not replaced, so that the directory gets this very name; write its path out`,
      );
    }
  }
}

/** Splits "host:port;host:port". IPv6 addresses must be in brackets. @throws GantryError CONFIG_VALUE. */
export function parseAddressList(text: string, place: string): string[] {
  const addresses = text
    .split(';')
    .map((part) => part.trim())
    .filter((part) => part !== '');
  for (const address of addresses) {
    const colon = address.lastIndexOf(':');
    const host = address.slice(0, Math.max(colon, 0));
    const port = address.slice(colon + 1);
    const bracketed = host.startsWith('[') && host.endsWith(']');
    if (
      host === '' ||
      (host.includes(':') && !bracketed) ||
      !/^\d+$/.test(port) ||
      Number(port) < 1 ||
      Number(port) > 65_535
    ) {
      throw new GantryError(
        'CONFIG_VALUE',
        `${place}: ${address} is not an address: use host:port, and a semicolon between two`,
      );
    }
  }
  return addresses;
}

function checkAddresses(settings: Settings, key: string): void {
  const text = settings.text(key);
  if (text !== undefined) parseAddressList(text, `${key}=${text} (${settings.origin(key)})`);
}

/** Besides addresses, the list may hold DNS names and address servers. */
function checkNameServers(settings: Settings, key = 'namesrvAddr'): void {
  const text = settings.text(key) ?? '';
  const addresses = splitEntries(text).filter((entry) => lookupOf(entry) === undefined);
  parseAddressList(addresses.join(';'), `${key}=${text} (${settings.origin(key)})`);
}

function checkAddressServer(settings: Settings, domainKey: string, groupKey: string): void {
  const domain = settings.text(domainKey) ?? '';
  if (domain.includes('/') || lookupOf(addressServerUrl(domain, '')) === undefined) {
    refuse(settings, domainKey, 'is not allowed: use host or host:port');
  }
  if (/[\s;]/.test(settings.text(groupKey) ?? '')) refuse(settings, groupKey, 'must hold no space and no semicolon');
}
