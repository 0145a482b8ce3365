// The warnings about a topic's route. A logger gets only their text, so `gantry consume` recognizes them with the
// function below.

const NO_SERVER = 'could not be asked for';
const NO_ROUTE = 'has no route yet';

export function noServerWarning(topic: string, reason: string): string {
  return `the route of ${topic} ${NO_SERVER}: ${reason}`;
}

export function noRouteWarning(group: string, topic: string): string {
  return `${group}: the topic ${topic} ${NO_ROUTE}`;
}

export function kindOfRouteWarning(text: string): 'no-server' | 'no-route' | undefined {
  if (text.includes(` ${NO_SERVER}: `)) return 'no-server';
  return text.endsWith(NO_ROUTE) ? 'no-route' : undefined;
}
