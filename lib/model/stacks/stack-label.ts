/** Names the stack that deployed a service, network, secret or config, as in Swarm. */
export const stackLabel = 'com.docker.stack.namespace'

/**
 * Secrets and configs are immutable, so later generations get a numbered name. This label holds the first generation's name,
 * which distinguishes a generated `-2` suffix from one that a user chose.
 */
export const generationLabel = 'skein.generation-of'

export function generationOf({
  name,
  labels,
}: {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
}): number {
  return labels[generationLabel] === undefined ? 1 : Number(/-(\d{1,9})$/.exec(name)?.[1] ?? 1)
}
