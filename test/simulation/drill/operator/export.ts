/**
 * A check in the drill (the chaos test of examples/shop): exports the running stack as Kubernetes manifests, which must have the
 * app's current replica count and must not contain its secret (`app.key`). `operator.shop` is what should be running.
 * `BrokenPromise('truth')` fails the drill for a command that exited 0 with a wrong result.
 */
import type { Output } from '../site/boot.js'
import { BrokenPromise } from '../transcript.js'
import type { Operator } from './operator.js'

interface Manifest {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly spec?: { readonly replicas?: number }
}

export async function exportShop(operator: Operator): Promise<Output> {
  const { app, names, replicas } = operator.shop
  const output = await operator.skein([
    'stack',
    'export',
    'shop',
    '--kubernetes',
    '--registry',
    'registry.test',
    '--format',
    'json',
  ])
  if (output.code !== 0) return output
  if (output.stdout.includes(JSON.stringify(app.key))) throw new BrokenPromise('truth', 'the export prints a secret')
  const { items } = JSON.parse(output.stdout) as { readonly items: readonly Manifest[] }
  const exported = items.find(({ kind, metadata }) => kind === 'Deployment' && metadata.name === names.app)?.spec?.replicas
  if (exported !== replicas)
    throw new BrokenPromise('truth', `the export gives ${names.app} ${exported ?? 'no'} replicas, and ${replicas} run`)
  return output
}
