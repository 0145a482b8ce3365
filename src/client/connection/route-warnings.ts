// The warnings about a topic's route. A logger gets only their text, so `gantry consume` recognizes them with the
// function below.

const NO_SERVER = 'could not be asked for';
const NO_ROUTE = 'has no route yet';
const NO_ROUTE_TO = 'no route to ';

export function noServerWarning(topic: string, reason: string): string {
  return `the route of ${topic} ${NO_SERVER}: ${reason}`;
}

export function noRouteWarning(group: string, topic: string): string {
  return `${group}: the topic ${topic} ${NO_ROUTE}`;
}

/** The text of the error with which `receive` fails, and which the loop of a SimpleConsumer logs. */
export function noRoutesError(topics: readonly string[]): string {
  return `${NO_ROUTE_TO}${topics.join(', ')} is known`;
}

export function kindOfRouteWarning(text: string): 'no-server' | 'no-route' | undefined {
  if (text.includes(` ${NO_SERVER}: `)) return 'no-server';
  return text.endsWith(NO_ROUTE) || text.includes(NO_ROUTE_TO) ? 'no-route' : undefined;
}
