/**
 * Remembers that a stack was deployed with the option `routed`, which gives it networks whose container addresses work across
 * nodes.
 */
import { stackLabel } from './stack-label.js'

/**
 * Marks a network that a deploy with `routed` has created. While a stack has one, its new networks are routed too. The mark is
 * not on the services, where a rollback or `docker stack deploy` would remove it.
 */
export const routedStackLabel = 'skein.stack.routed'

export function isRoutedStack(
  stack: string,
  networks: readonly { readonly labels: Readonly<Record<string, string>>; readonly routed?: boolean }[],
): boolean {
  return networks.some(({ labels, routed }) => routed && labels[stackLabel] === stack && routedStackLabel in labels)
}
