/** Names the stack that deployed a service, network, secret or config, as in Swarm. */
export const stackLabel = 'com.docker.stack.namespace'

/** Holds the name of a secret's or config's first generation. It tells a counted name from a name that a user ended with `-2`. */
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
