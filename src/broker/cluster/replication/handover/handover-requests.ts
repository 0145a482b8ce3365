// Answers the requests about handovers, which come from the command line, from the other replicas, and from clients.

import { GantryError } from '../../../../common/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { answerLater, type HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import type { Member } from '../role/member.ts';
import { Departure } from './departure.ts';
import { Forwarded } from './forwarded.ts';
import { DEFAULT_HOLD_MS, HandOver, type HandOverDependencies, type HandOverParts } from './hand-over.ts';
import { type PlanDependencies, planHandover, whyNeeded } from './plan.ts';
import { SlowMasterWatch } from './slow-master.ts';
import { MAX_STEP_MS, TakeOver } from './take-over.ts';
import type { HandoverPlan, HandoverState } from './types.ts';

type Dependencies = HandOverDependencies & PlanDependencies & Pick<Member, 'brokerAddress'>;

/** Registers the handler for a broker whose role is fixed by its settings. Its answer only reports that state. */
export function registerFixedRole(registry: HandlerRegistry, deps: Dependencies): void {
  registry.register(RequestCode.GANTRY_GET_HANDOVER, (request) =>
    request.respond(ResponseCode.SUCCESS, null, null, bytesOf(stateOf(deps))),
  );
}

export function registerHandover(
  registry: HandlerRegistry,
  deps: Dependencies,
  parts: Omit<HandOverParts, 'forwarded'>,
): Departure {
  const { elector, registration, relay, server } = parts;
  const forwarded = new Forwarded(server);
  const handOver = new HandOver(deps, { ...parts, forwarded });
  const takeOver = new TakeOver(deps, relay, elector, registration);
  const departure = new Departure(deps, { elector, handOver, relay });
  deps.role.addMasterDuty(new SlowMasterWatch(deps, elector, handOver));

  /**
   * Answers with the state. If `act` is given, a master also makes a plan, passes it to `act`, and includes it in the
   * answer.
   */
  const answer = (request: Request, act?: (plan: HandoverPlan) => void): void => {
    const spec = { wanted: request.header.get('to'), allowsIncomplete: request.header.bool('allowIncomplete', false) };
    const asksIfNeeded = request.header.bool('needed', false);
    answerLater(request, async (responder) => {
      const plan = act === undefined || deps.role.isSlave ? undefined : await planHandover(deps, elector, spec);
      if (plan !== undefined) act?.(plan);
      const neededBecause = asksIfNeeded ? await whyNeeded(deps, elector) : undefined;
      const own = {
        disk: diskOf(deps),
        neededBecause,
        ...(departure.hasBegun && { isStopping: true }),
        electedBy: elector.kind,
        attempt: handOver.attempt,
        forwarding: relay.forwarding,
      };
      responder.respond(ResponseCode.SUCCESS, null, null, bytesOf({ ...stateOf(deps), ...own, ...(plan && { plan }) }));
    });
  };

  registry.register(RequestCode.GANTRY_GET_HANDOVER, (request) =>
    answer(request, request.header.bool('plan', false) ? () => {} : undefined),
  );
  registry.register(RequestCode.GANTRY_HAND_OVER, (request) => {
    const holdMs = request.header.intOr('holdMs', DEFAULT_HOLD_MS);
    if (holdMs < 1 || holdMs > MAX_STEP_MS) throw new GantryError('HEADER', `holdMs must be 1 to ${MAX_STEP_MS}`);
    answer(request, ({ successor }) => {
      // A second request joins the handover that is under way.
      if (successor === undefined || handOver.isUnderWay) return;
      if (takeOver.isExpecting) throw new GantryError('RESPONSE', 'this broker is just taking over; try again');
      handOver.begin(successor.id, successor.address!, holdMs);
    });
  });
  registry.register(RequestCode.GANTRY_TAKE_OVER, (request) => takeOver.handle(request));
  registry.register(RequestCode.GANTRY_IS_RELAYING, (request) =>
    request.respond(ResponseCode.SUCCESS, null, { isRelaying: relay.isRelaying }),
  );
  forwarded.register(registry);
  return departure;
}

function stateOf({ brokerAddress, config, pop, role }: Dependencies): HandoverState {
  return {
    brokerName: config.brokerName,
    address: brokerAddress,
    electedBy: 'settings',
    isMaster: role.isOnline && !role.isSlave,
    isFollowing: role.hasMaster,
    copiesPopRows: pop.rows !== undefined,
    attempt: undefined,
    forwarding: undefined,
  };
}

function diskOf({ store }: Dependencies): HandoverState['disk'] {
  const { disk, standing } = store.replication;
  return standing.hasDiskFault ? undefined : { peakMs: disk.peakMs, flushed: store.watermarks.flushed };
}

function bytesOf(state: HandoverState): Uint8Array {
  return Buffer.from(JSON.stringify(state));
}
