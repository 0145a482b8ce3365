// Serves grpc.health.v1.Health, for load balancers and the probes of Kubernetes. Such probes can't sign their
// requests, so this service needs no credentials. It reveals only whether the proxy is serving.

import { type Clock, RETRY_MS, type Timer } from '../../common/index.ts';
import { codecOf } from '../protocol/codec.ts';
import { SERVICE_NAME } from '../protocol/definition.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import type { GrpcCall } from './grpc-call.ts';
import { type Methods, onRequests } from './standard-calls.ts';

const PACKAGE = 'grpc.health.v1';
const REQUEST = codecOf<{ service: string }>('HealthCheckRequest', PACKAGE);
const RESPONSE = codecOf<{ status: number }>('HealthCheckResponse', PACKAGE);

export const ServingStatus = { SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } as const;

export class Health {
  readonly methods: Methods = new Map([
    [`/${PACKAGE}.Health/Check`, (call) => this.#serve(call, (service) => this.#check(call, service))],
    [`/${PACKAGE}.Health/Watch`, (call) => this.#serve(call, (service) => this.#watch(call, service))],
  ]);
  readonly #clock: Clock;
  readonly #canServe: () => Promise<boolean>;
  /** The watching calls, each with the last status that was sent to it. */
  readonly #watchers = new Map<GrpcCall, number | undefined>();
  #hasStarted = false;
  #isStopping = false;
  #isIsolated = false;
  #checking: Promise<void> | undefined;
  #retry: Timer | undefined;

  /**
   * `canServe` is asked until it says yes, and must not reject. From then on the proxy is reported as serving, unless it
   * is isolated or stops. A failure of a name server or broker hits all proxies alike, and taking them all out of a
   * load balancer would also end the work that can still be done.
   */
  constructor(clock: Clock, canServe: () => Promise<boolean>) {
    this.#clock = clock;
    this.#canServe = canServe;
  }

  /** Tells the watchers that the proxy is stopping. Their calls end when their connections are closed. */
  stop(): void {
    this.#isStopping = true;
    this.#retry?.cancel();
    this.#tellWatchers();
  }

  setIsolated(isIsolated: boolean): void {
    this.#isIsolated = isIsolated;
    this.#tellWatchers();
  }

  get #status(): number {
    const isServing = this.#hasStarted && !this.#isStopping && !this.#isIsolated;
    return isServing ? ServingStatus.SERVING : ServingStatus.NOT_SERVING;
  }

  #serve(call: GrpcCall, handle: (service: string) => Promise<void>): void {
    onRequests(call, REQUEST, ({ service }) => {
      call.readWith(undefined);
      void handle(service);
    });
  }

  async #check(call: GrpcCall, service: string): Promise<void> {
    if (!isKnown(service)) return call.end(undefined, GrpcStatus.NOT_FOUND, `unknown service ${service}`);
    await this.#poll();
    call.end(RESPONSE.encode({ status: this.#status }));
  }

  async #watch(call: GrpcCall, service: string): Promise<void> {
    const stopping = (): void => call.end(undefined, GrpcStatus.UNAVAILABLE, 'the proxy stops');
    call.watch({ stopping, cancelled: () => this.#watchers.delete(call) });
    if (!isKnown(service)) return call.write(RESPONSE.encode({ status: ServingStatus.SERVICE_UNKNOWN }));
    this.#watchers.set(call, undefined);
    await this.#poll();
    this.#tellWatchers();
  }

  /** Finds out whether the proxy is ready to serve. Calls that come meanwhile share the answer. */
  async #poll(): Promise<void> {
    if (this.#hasStarted || this.#isStopping) return;
    this.#checking ??= this.#canServe().then((canServe) => {
      this.#checking = undefined;
      this.#hasStarted = canServe;
      this.#retry?.cancel();
      if (canServe || this.#isStopping || this.#watchers.size === 0) return;
      this.#retry = this.#clock.after(RETRY_MS, () => void this.#poll());
    });
    await this.#checking;
    this.#tellWatchers();
  }

  #tellWatchers(): void {
    const status = this.#status;
    for (const [call, lastSent] of this.#watchers) {
      if (lastSent === status) continue;
      this.#watchers.set(call, status);
      call.write(RESPONSE.encode({ status }));
    }
  }
}

/** The empty name stands for the whole server. */
function isKnown(service: string): boolean {
  return service === '' || service === SERVICE_NAME;
}
