export { Broker, type BrokerDependencies, type BrokerOptions } from './broker.ts';
export { type BrokerConfig, defaultBrokerConfig } from './broker-config.ts';
export { type BrokerContext, type BrokerContextOptions, createBrokerContext } from './broker-context.ts';
export { ConfigManager } from './config-manager.ts';
export type { HandlerRegistry } from './requests/handler-registry.ts';
export { registerProcessors } from './simple-processors.ts';
export * from './snapshot/index.ts';
export { messagesOf, selectLater } from './store-reads.ts';
