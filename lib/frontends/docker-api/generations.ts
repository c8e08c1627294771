/**
 * Lets Docker clients redeploy a stack whose secrets or configs skein has versioned. `skein stack deploy` stores changed data as
 * a new generation, such as `NAME-2`, but Docker's client knows only `NAME`.
 *
 * That client sends the data first, and writes the services afterwards. The first step labels `NAME` with the generation that has
 * the data. The second reads the label, and points the services at that generation.
 */

import type { PayloadKind } from '../../model/data/payload.js'
import { generationsOf } from '../../model/stacks/generations.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Secret } from '../../protocol/contract/data/payloads.js'
import { withValue } from './service-spec/field.js'
import type { DockerSpec } from './service-spec/shape.js'

const sentLabel = 'skein.sent-generation'

/** The labels to add to `first` for this data. Undefined if no generation has the data. */
export async function labelsForData(
  cluster: Cluster,
  kind: PayloadKind,
  first: Secret,
  data: Uint8Array,
  call: Call,
): Promise<Readonly<Record<string, string>> | undefined> {
  const { items } = stackLabel in first.labels ? await cluster[`${kind}s`].list({}, call) : { items: [] }
  for (const { id, name } of [...generationsOf<Secret>(first, items).filter((each) => each.id !== first.id), first]) {
    const isSame =
      kind === 'secret'
        ? await cluster.secrets.matches(id, data, call)
        : Buffer.compare((await cluster.configs.get(id, call)).data, data) === 0
    if (isSame) return id === first.id ? {} : { [sentLabel]: name }
  }
  return undefined
}

/** Points a stack's service at the generations whose data the client has sent. */
export async function withSentGenerations(cluster: Cluster, sent: DockerSpec, call: Call): Promise<DockerSpec> {
  const stack = sent.Labels?.[stackLabel]
  if (stack === undefined) return sent
  const renamed = async <Use>(kind: PayloadKind, key: keyof Use, uses: readonly Use[] = []): Promise<readonly Use[]> => {
    const stored: readonly Secret[] = uses.length === 0 ? [] : (await cluster[`${kind}s`].list({}, call)).items
    return uses.map((use) => {
      const first = stored.find(({ name, labels }) => name === use[key] && labels[stackLabel] === stack)
      const meant = first && generationsOf(first, stored).find(({ name }) => name === first.labels[sentLabel])
      return meant === undefined ? use : { ...use, [key]: meant.name }
    })
  }
  const { Secrets, Configs } = sent.TaskTemplate?.ContainerSpec ?? {}
  const withSecrets = withValue(sent, 'TaskTemplate.ContainerSpec.Secrets', await renamed('secret', 'SecretName', Secrets))
  return withValue(withSecrets, 'TaskTemplate.ContainerSpec.Configs', await renamed('config', 'ConfigName', Configs))
}
