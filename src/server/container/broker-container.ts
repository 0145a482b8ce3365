// Keeps the brokers of a container, each of which is known by its configuration file, and answers the requests that
// add and remove them. RocketMQ calls this BrokerContainer and BrokerContainerProcessor.

import { statSync } from 'node:fs';
import { authConfigOf, requiresSignatures } from '../../auth/index.ts';
import type { Override, Settings } from '../../common/config/index.ts';
import { errorText, GantryError, type Logger } from '../../common/index.ts';
import { type RemotingServer, type Request, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { type EnvironmentVariables, warnOfNoNameServer } from '../server-settings.ts';
import { brokerIdOf } from '../start-replication.ts';
import { expandHome } from '../terminal/index.ts';
import { checkBroker, checkMemory, memberSettings, type Owners } from './member-settings.ts';
import type { MemberSpec } from './messages.ts';
import type { Supervisor } from './supervisor.ts';

export interface ContainerDependencies {
  readonly supervisor: Pick<Supervisor, 'start' | 'remove' | 'stop'>;
  readonly environment: EnvironmentVariables;
  readonly logger: Logger;
  readonly strict: boolean;
}

/** As in RocketMQ, the container finds the name servers for all its brokers. */
const HANDED_DOWN = [
  'namesrvAddr',
  'fetchNamesrvAddrByAddressServer',
  'fetchNameSrvAddrByDnsLookup',
  'fetchNamesrvAddrInterval',
];
const MAX_FILE_BYTES = 1024 * 1024;
const MAX_WAITING_REQUESTS = 16;

/** Splits the value of brokerConfigPaths. On Windows, the colon after a drive letter is not a separator. */
export function configPaths(list: string, platform: string = process.platform): string[] {
  const colon = platform === 'win32' ? /(?<!(?:^|:)\s*[a-z]):/i : ':';
  return list.split(colon).flatMap((path) => path.trim() || []);
}

export class BrokerContainer {
  readonly #settings: Settings;
  readonly #deps: ContainerDependencies;
  /** The settings of each broker, by the name with which removeBroker asks for it: CLUSTER:NAME:ID. */
  readonly #brokers = new Map<string, Settings>();
  #owners: Owners;
  /** Requests are carried out one after the other. This promise resolves when the last one has ended. */
  #turn: Promise<void> = Promise.resolve();
  #waiting = 0;
  #isStopping = false;

  constructor(settings: Settings, deps: ContainerDependencies) {
    this.#settings = settings;
    this.#deps = deps;
    this.#owners = new Map([[`port ${settings.number('listenPort')}`, 'the container']]);
  }

  /** Starts the brokers of these files: all of them, or none. @throws GantryError */
  async add(paths: readonly string[]): Promise<void> {
    checkMemory(this.#brokers.size + paths.length);
    const owners = new Map(this.#owners);
    const added = new Map<string, Settings>();
    const specs: MemberSpec[] = [];
    for (const path of paths) {
      const member = { configFile: expandHome(path), overrides: this.#handedDown() };
      const settings = this.#read(member);
      const name = identityOf(settings);
      const other = this.#brokers.get(name) ?? added.get(name);
      if (other !== undefined) {
        throw new GantryError('CONFIG_VALUE', `${path}: the container has ${name} already, from ${other.file?.path}`);
      }
      await checkBroker(name, settings, owners, `listenPort in ${path}`);
      added.set(name, settings);
      specs.push({ name, ...member });
    }
    for (const [name, { warnings }] of added) for (const text of warnings) this.#deps.logger.warn(`${name}: ${text}`);
    if (this.#isStopping) throw new GantryError('CLIENT_STATE', 'the container is stopping');
    await this.#deps.supervisor.start(specs);
    this.#owners = owners;
    for (const [name, settings] of added) this.#brokers.set(name, settings);
  }

  /** Stops a broker cleanly. Its store stays as it is. @throws GantryError */
  async remove(name: string): Promise<void> {
    if (!this.#brokers.delete(name)) {
      const known = [...this.#brokers.keys()].join(', ') || 'none';
      const responseCode = ResponseCode.BROKER_NOT_EXIST;
      throw new GantryError('CONFIG_VALUE', `the container has no broker ${name}; it has ${known}`, { responseCode });
    }
    this.#owners = new Map([...this.#owners].filter(([, owner]) => owner !== name));
    await this.#deps.supervisor.remove(name);
  }

  serve(server: RemotingServer): void {
    server.register(RequestCode.ADD_BROKER, (request) => {
      const path = request.header.required('configPath');
      this.#inTurn(request, `the broker of ${path} is added`, () => this.add([path]));
    });
    server.register(RequestCode.REMOVE_BROKER, (request) => {
      const name = ['brokerClusterName', 'brokerName', 'brokerId'].map((key) => request.header.required(key)).join(':');
      this.#inTurn(request, `${name} is removed`, () => this.remove(name));
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#deps.supervisor.stop();
  }

  #inTurn(request: Request, done: string, work: () => Promise<void>): void {
    if (this.#waiting >= MAX_WAITING_REQUESTS) {
      request.respond(ResponseCode.SYSTEM_BUSY, `${MAX_WAITING_REQUESTS} requests wait already`);
      return;
    }
    const { logger } = this.#deps;
    const responder = request.defer();
    const asker = request.channel.remoteAddress;
    this.#waiting++;
    this.#turn = this.#turn.then(async () => {
      try {
        this.#expectGuard();
        await work();
        logger.info(`${done}, as ${asker} has asked; the next start has the brokers of brokerConfigPaths again`);
        responder.respond(ResponseCode.SUCCESS);
      } catch (error) {
        logger.warn(`a request of ${asker} is refused: ${errorText(error)}`);
        const code = error instanceof GantryError ? error.responseCode : undefined;
        responder.respond(code ?? ResponseCode.SYSTEM_ERROR, errorText(error));
      }
      this.#waiting--;
    });
  }

  /**
   * Refuses a request if a broker of the container has access control and the container's file has no inner user.
   * Otherwise anybody who reaches the container's port could stop that broker. An operator who accepts that risk
   * sets gantrySignatureRequired=false.
   */
  #expectGuard(): void {
    if (this.#settings.isGiven('gantrySignatureRequired') || requiresSignatures(this.#settings)) return;
    if (![...this.#brokers.values()].some((settings) => authConfigOf(settings).enabled)) return;
    throw new GantryError(
      'CONFIG_VALUE',
      "a broker of this container has access control, but the container has none: set innerClientAuthenticationCredentials or gantrySignatureRequired=false in the container's file",
      { responseCode: ResponseCode.NO_PERMISSION },
    );
  }

  #handedDown(): Override[] {
    const settings = this.#settings;
    return HANDED_DOWN.filter((key) => settings.isGiven(key) && settings.text(key) !== undefined).map((key) => ({
      key,
      value: settings.text(key)!,
      from: `the container's ${settings.origin(key)}`,
    }));
  }

  /**
   * Reads a broker's file. A request may name any path, and nearly any text can be parsed as properties. So the file
   * must be a small plain file that has a brokerName.
   */
  #read(member: { configFile: string; overrides: Override[] }): Settings {
    const path = member.configFile;
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat !== undefined && !(stat.isFile() && stat.size <= MAX_FILE_BYTES)) {
      throw new GantryError('CONFIG_FILE', `${path} is no configuration file: it is not a plain file of at most 1 MiB`);
    }
    const settings = memberSettings(member, this.#deps.environment, { strict: this.#deps.strict });
    if (!settings.isGiven('brokerName')) {
      throw new GantryError('CONFIG_VALUE', `${path} has no brokerName, which each broker of a container needs`);
    }
    warnOfNoNameServer(settings);
    return settings;
  }
}

/**
 * Returns CLUSTER:NAME:ID, by which removeBroker names a broker. As in RocketMQ, the id of a DLedger member is the
 * number in its dLegerSelfId plus one. Under a controller, the id is the brokerId in the broker's file.
 */
function identityOf(settings: Settings): string {
  const id =
    settings.value('enableDLegerCommitLog') === true
      ? Number(settings.text('dLegerSelfId')?.slice(1)) + 1
      : settings.value('enableControllerMode') === true
        ? settings.number('brokerId')
        : brokerIdOf(settings);
  return `${settings.value('brokerClusterName')}:${settings.value('brokerName')}:${id}`;
}
