/** The host names of containers on routed networks, where containers on different nodes connect to each other directly. */

/**
 * The engine's default is the container's id, which other nodes cannot know. This name follows from the task, and is a valid DNS
 * label, such as `shop-db-2-k3x9ab7`.
 */
export function defaultHostname(serviceName: string, task: string): string {
  // A task id is the service's id, the replica number and the number of the attempt.
  const [service = '', slot, generation] = task.split('.')
  return `${serviceName.slice(0, 38).replaceAll('_', '-')}-${slot}-${service.slice(0, 6)}${generation}`.toLowerCase()
}
