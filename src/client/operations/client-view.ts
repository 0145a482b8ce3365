import { ZONE_MODE, ZONE_NAME } from '../../protocol/index.ts';
import { RemotingClient } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { AdminRequests } from './admin-requests.ts';
import { ClusterView } from './cluster-view.ts';

/** Returns the view of the cluster through a client's name servers and zone. */
export function viewOf(client: ClientInstance, requests: AdminRequests): ClusterView {
  const { clock, settings } = client;
  return new ClusterView({
    requests,
    clock,
    nameServers: () => client.nameServers.known(),
    routeFields: { [ZONE_NAME]: settings.zone, [ZONE_MODE]: settings.zoneMode || undefined },
    invokeAgain(...request) {
      const remoting = new RemotingClient(settings);
      return remoting.invoke(...request).finally(() => remoting.close());
    },
  });
}
