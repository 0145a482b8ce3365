export { type LookupNetwork, nodeLookupNetwork } from './lookup-network.ts';
export { NameServerList, type NameServerSource } from './name-server-list.ts';
