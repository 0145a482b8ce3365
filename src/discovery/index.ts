export { type LookupNetwork, nodeLookupNetwork } from './lookup-network.ts';
export { NameServerList, type NameServerListDependencies, type NameServerSource } from './name-server-list.ts';
