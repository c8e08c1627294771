/**
 * Warns at a restart if the files of secrets or configs were edited since the last deploy. Docker Compose mounts those files, so
 * a restart applies an edit, but in skein only a deploy does.
 */

import { messageOf } from '../../../../base/errors.js'
import type { PayloadKind } from '../../../../model/data/payload.js'
import { isOneOff } from '../../../../model/spec/one-off.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import { generationsOf, namesUsed } from '../../../../model/stacks/generations.js'
import type { StackConfig } from '../../../../model/stacks/loaded-stack.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import type { CliSession } from '../../session.js'
import { loadQuietly } from './project.js'

const kinds = ['secret', 'config'] as const

/** Never rejects, because files that cannot be read must not prevent a restart. */
export async function warnOfEdits(session: CliSession, stack: string, services: readonly Service[]): Promise<void> {
  const specs = services.flatMap(({ spec }) =>
    !isOneOff(spec) && kinds.some((kind) => namesUsed(spec, kind).length > 0) ? spec : [],
  )
  if (specs.length === 0) return
  try {
    const keys = specs.map(({ name }) => name.slice(stack.length + 1))
    const files = await loadQuietly(session, keys)
    for (const kind of kinds) await compare(session, kind, files[`${kind}s`], specs)
  } catch (error) {
    const summary = 'secrets and configs keep their content until skein compose up -d'
    session.output.warn(`${summary}, and were not checked for edits: ${messageOf(error)}`)
  }
}

async function compare(session: CliSession, kind: PayloadKind, input: readonly StackConfig[], specs: readonly ServiceSpec[]) {
  if (input.length === 0) return
  const cluster = await session.cluster()
  const { call, output } = session
  const hasSameData = async (id: string, data: Uint8Array): Promise<boolean> =>
    kind === 'secret'
      ? await cluster.secrets.matches(id, data, call)
      : Buffer.compare((await cluster.configs.get(id, call)).data, data) === 0
  const { items } = await cluster[`${kind}s`].list({}, call)
  // A deploy stores each changed content under a new name, as a new "generation". Compare those that the services use.
  for (const payload of input)
    for (const { id, name } of generationsOf(payload, items)) {
      const users = specs.flatMap((spec) => (namesUsed(spec, kind).includes(name) ? spec.name : []))
      if (users.length === 0 || (await hasSameData(id, payload.data))) continue
      const summary = `${kind} ${payload.name} was edited, but the old content stays in ${users.join(', ')}`
      output.warn(`${summary}; to apply the edit, run skein compose up -d`)
    }
}
