// Registers the requests about lite topics, which are small topics below a parent topic.

import type { BrokerContext } from '../broker-context.ts';
import type { HandlerRegistry } from '../requests/handler-registry.ts';
import { registerLiteAdmin } from './lite-admin.ts';
import { registerLiteSubscriptionCtl } from './lite-subscription-ctl.ts';
import { PopLiteProcessor } from './pop-lite.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'config' | 'groups' | 'lite' | 'logger' | 'offsets' | 'peerClock' | 'stats' | 'store' | 'topics' | 'traffic'
>;

export function registerLite(registry: HandlerRegistry, context: Context): void {
  registerLiteSubscriptionCtl(registry, context);
  registerLiteAdmin(registry, context);
  new PopLiteProcessor(context).register(registry);
}
