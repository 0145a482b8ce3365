// A proxy signs its requests as a super user, so it must check its clients whenever its brokers would. It therefore
// takes each switch of access control that its own settings leave out from the brokers.

import type { AuthConfig } from '../../auth/index.ts';
import { parseProperties } from '../../common/config/index.ts';
import { GantryError, RETRY_MS, Rounds } from '../../common/index.ts';
import { type Checks, checksIn } from '../../protocol/index.ts';
import { MASTER_ID, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { Cluster, type ClusterReach } from './cluster.ts';
import { ClusterTables } from './cluster-tables.ts';

/** While a check is off, the brokers are asked at this interval whether it has been turned on. */
const POLL_MS = 5000;
const ALL: Checks = { authentication: true, authorization: true };

export class BrokerChecks {
  /** The checks that the proxy makes. Until a broker has answered, those that are not written are on. */
  auth: AuthConfig;
  readonly #own: AuthConfig;
  readonly #cluster: Cluster;
  readonly #rounds: Rounds;
  #isKnown = false;
  #isInUse = false;
  #isOutdated = false;
  #listener: (() => void) | undefined;

  /** Returns undefined if the settings say everything, or if the proxy has no credentials and so no rights to lend. */
  static async learn(reach: ClusterReach, own: AuthConfig, timeoutMs: number): Promise<BrokerChecks | undefined> {
    const { authentication, authorization } = own;
    const isTurnedOff = authentication.isGiven && !authentication.enabled;
    const isDecided = authorization.isGiven && (authorization.enabled || authentication.isGiven);
    if (isTurnedOff || isDecided || !reach.credentials) return undefined;
    const checks = new BrokerChecks(reach, own, timeoutMs);
    await checks.#rounds.run();
    checks.#isInUse = true;
    if (!checks.#isKnown) {
      reach.logger.warn('no broker has told yet whether it has access control, so clients are refused until one does');
    }
    return checks;
  }

  private constructor(reach: ClusterReach, own: AuthConfig, timeoutMs: number) {
    const { clock, logger } = reach;
    this.#own = own;
    this.auth = withChecks(own, ALL);
    this.#cluster = new Cluster(reach, timeoutMs);
    this.#rounds = new Rounds({
      clock,
      logger,
      failure: 'cannot ask the brokers whether they have access control',
      work: () => this.#round(),
      pauseMs: () => (this.#isKnown ? POLL_MS : RETRY_MS),
    });
  }

  /** Calls `listener` once, when the brokers need other checks than `auth`. This object is of no use after that. */
  onChange(listener: () => void): void {
    this.#listener = listener;
    if (this.#isOutdated) listener();
  }

  close(): Promise<void> {
    this.#rounds.stop();
    return this.#cluster.close();
  }

  async #round(): Promise<void> {
    // The requests of the proxy's clients report a server that can't be reached.
    const groups = await new ClusterTables(this.#cluster, undefined).brokers().catch(() => []);
    const addresses = groups.flatMap(({ brokerAddrs }) => brokerAddrs[MASTER_ID] ?? Object.values(brokerAddrs));
    const results = await Promise.allSettled(addresses.map((address) => this.#checksAt(address)));
    const told = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
    if (told.length === 0 || this.#rounds.stopped) return;
    const before = this.auth;
    // A check that is known to be on stays on, since the broker that has it may only be away.
    const isOn = (stage: keyof Checks): boolean =>
      (this.#isKnown && before[stage].enabled) || told.some((checks) => checks[stage]);
    this.auth = withChecks(this.#own, { authentication: isOn('authentication'), authorization: isOn('authorization') });
    this.#isKnown = true;
    const stages = [this.auth.authentication, this.auth.authorization];
    const differs =
      before.authentication.enabled !== this.auth.authentication.enabled ||
      before.authorization.enabled !== this.auth.authorization.enabled;
    const isFinal = stages.every(({ enabled, isGiven }) => enabled || isGiven);
    this.#isOutdated = differs && this.#isInUse;
    if (isFinal || this.#isOutdated) this.#rounds.stop();
    if (this.#isOutdated) this.#listener?.();
  }

  async #checksAt(address: string): Promise<Checks> {
    const { client } = this.#cluster;
    const { body, code } = await client.invokeBroker(address, RequestCode.GET_BROKER_CONFIG, {});
    if (code === ResponseCode.NO_PERMISSION) return ALL;
    if (code !== ResponseCode.SUCCESS) throw new GantryError('RESPONSE', `${address} does not tell its settings`);
    const entries = parseProperties(Buffer.from(body).toString(), `the settings of ${address}`);
    const checks = checksIn(new Map(entries.map(({ key, value }) => [key, value])));
    if (checks.authentication || checks.authorization || !this.#own.authentication.enabled) return checks;
    // The broker leaves the checks to its proxies, and only keeps the users. Its first rule turns authorization on.
    const rules = await client.invokeBroker(address, RequestCode.AUTH_LIST_ACL, {});
    return { ...checks, authorization: rules.code === ResponseCode.SUCCESS && rules.body.length > '[]'.length };
  }
}

function withChecks(own: AuthConfig, told: Checks): AuthConfig {
  const stage = (name: keyof Checks) => (own[name].isGiven ? own[name] : { ...own[name], enabled: told[name] });
  const [authentication, authorization] = [stage('authentication'), stage('authorization')];
  return { ...own, enabled: authentication.enabled || authorization.enabled, authentication, authorization };
}
