// Adapts today's broker to the frozen types of `broker-types.ts`. A view is made when a program first asks for it, so a
// broker whose context is never read pays nothing for it.

import type { NameServerRegistration } from '../broker/cluster/register/name-server-registration.ts';
import type { BrokerContext as Internals } from '../broker/index.ts';
import { loggerOf } from '../common/index.ts';
import { type BrokerContext, OTHER_SERVICES, type SnapshotSource } from './broker-types.ts';
import { type Unmaintained, viewOf } from './view.ts';

/** The context of the broker to which each view belongs. */
const owners = new WeakMap<object, Internals>();

export function contextView(internals: Internals): BrokerContext {
  const { brokerAddress, clock, config, fs, peerClock, random, reach, stats, store, storeHost } = internals;
  const { failStop, findings } = internals;
  const logger = { ...loggerOf((level, ...line) => internals.logger[level](...line)), findings, failStop };
  const unchanged = { brokerAddress, clock, config, fs, logger, peerClock, random, reach, store, storeHost };
  const view = <Service extends object, Adapters extends object>(
    name: string,
    service: Service,
    adapters: Adapters,
  ) => {
    const result = viewOf(`context.${name}`, service, adapters, logger);
    owners.set(result, internals);
    return result;
  };

  const lightQueues = store.config.enableLmq;
  const topics = view('topics', internals.topics, { lightQueues, onDeleted: (_topic: string): void => {} });
  internals.topics.whenDeleted((topic) => topics.onDeleted(topic));
  const offsets = view('offsets', internals.offsets, { beforeSave: (): boolean => false });
  internals.offsets.beforeEachSave(() => offsets.beforeSave());
  // One release let a program assign `beforeLeading`, and the next one let it call it.
  const beforeLeading = (prepare?: () => Promise<void>): void => prepare && internals.role.beforeLeading(prepare);
  const role = view('role', internals.role, {
    get beforeLeading() {
      return beforeLeading;
    },
    set beforeLeading(prepare) {
      beforeLeading(async () => prepare());
    },
    get onDeposed() {
      return internals.role.onReplaced;
    },
    set onDeposed(listener) {
      internals.role.onReplaced = listener;
    },
  });

  // Several services had a hook `events` of their own. All of them now report to `stats.events`.
  const events = {
    get events() {
      return stats.events;
    },
    set events(listener) {
      stats.events = listener;
    },
  };
  const services: Unmaintained = internals;
  const withEvents = (name: string, service?: object) => service && view(name, service, events);
  const adapters: Partial<Record<string, object>> = {
    revive: events,
    pop: { revive: withEvents('pop.revive', services.pop?.revive) },
    timer: { figures: withEvents('timer.figures', services.timer?.statistics) },
    watch: {
      network: () => services.watch.server?.network(),
      haInfo: () => services.watch.server?.haInfo(),
      ledgerInfo: () => services.watch.server?.ledgerInfo(),
    },
  };
  const others = Object.fromEntries(
    OTHER_SERVICES.map((name) => [name, services[name] && view(name, services[name], adapters[name] ?? {})]),
  ) as Pick<BrokerContext, (typeof OTHER_SERVICES)[number]>;

  const context: BrokerContext = {
    ...others,
    ...unchanged,
    topics,
    offsets,
    role,
    groups: view('groups', internals.groups, { lightQueues }),
    consumers: view('consumers', internals.consumers, {}),
    stats: view('stats', stats, {}),
    settings: view('settings', internals.settings, {}),
  };
  owners.set(context, internals);
  return context;
}

/** Returns what lies behind a view, or behind a copy of it in which a program has replaced or left out fields. */
export function internalsOf(source: SnapshotSource): Internals {
  const replaced = Object.entries(source).filter(([, value]) => !owners.has(value));
  return owners.get(source) ?? ({ ...owners.get(source.topics), ...Object.fromEntries(replaced) } as Internals);
}

export type RegistrationView = NameServerRegistration & {
  /** @deprecated Use `whenMasterNamed`. */
  onMaster: (masterAddr: string, haServerAddr: string) => void;
};

export function withOnMaster(registration: NameServerRegistration): RegistrationView {
  const view: RegistrationView = Object.assign(registration, { onMaster: () => {} });
  registration.whenMasterNamed((masterAddr, haServerAddr) => view.onMaster(masterAddr, haServerAddr));
  return view;
}
