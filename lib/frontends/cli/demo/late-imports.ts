/** The client and the Compose reader are most of the demo's code. They load while its first peer starts, and not before. */
import type { DemoCluster } from './context.js'

const importClient = () => import('../../../peer/client/connect.js')
const importCompose = () => import('../../../features/stacks/compose/index.js')

export async function preload(): Promise<void> {
  await Promise.all([importClient(), importCompose()])
}

export async function connect(url: string): Promise<DemoCluster> {
  return await (await importClient()).connect(url)
}

export async function loadStack(file: string, stack: string) {
  return await (await importCompose()).loadStack(file, { stack })
}
