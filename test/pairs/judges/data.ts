/** Written data remains until a command names it for removal. Each container writes when it starts and when it ends. */
import { type Container, type Data, type Engine, isRunning } from '../../drill/simulated/engine.js'
import type { World } from '../world/world.js'
import type { Finding } from './finding.js'

export class DataJudge {
  readonly #world: World
  /** By slot, where its last container wrote. */
  readonly #homes = new Map<number, { readonly host: string; readonly data: Data }>()
  /** The contents that restores have named, and on which no container has started yet. */
  readonly restored = new Set<number>()
  /** A sleeping volume equals its copy. So a task may start on the named content before the restore, and again after it. */
  readonly #mayReturn = new Set<number>()

  constructor(world: World) {
    this.#world = world
  }

  mounted({ host, containers }: Engine, { slot, source }: Container, data: Data): void {
    this.look()
    const home = this.#homes.get(slot)
    if (this.restored.delete(data.content)) this.#mayReturn.add(data.content)
    if (home !== undefined && lastWriteOf(home.data) !== data.content && !this.#mayReturn.delete(data.content))
      this.#lost({
        promise: 'data',
        kind: 'left-behind',
        host: home.host,
        text: `slot ${slot} starts on ${host} without its data, which is on ${home.host}`,
      })
    if ([...containers].some((other) => other.source === source && isRunning(other)))
      this.#world.judge.finds({ promise: 'data', text: `two containers write the data of slot ${slot}` })
    this.#homes.set(slot, { host, data })
  }

  look(): void {
    const contents = this.#world.hosts.flatMap(({ engine }) => [...engine.data.values()].map(({ content }) => content))
    for (const [slot, { data }] of this.#homes) {
      if (contents.includes(lastWriteOf(data))) continue
      this.#homes.delete(slot)
      this.#lost({ promise: 'data', text: `the data of slot ${slot} is deleted` })
    }
  }

  /** An image's VOLUME goes with a slot that a command removes. A named volume stays even then. */
  #lost(finding: Finding): void {
    const { ledger, setting, judge } = this.#world
    const hasMoved = ledger.vacated.has(finding.host ?? '')
    if (setting.shape === 'image-volume' && ledger.removedSlots > 0 && !hasMoved) ledger.removedSlots--
    else judge.finds(finding)
  }
}

function lastWriteOf({ written, content }: Data): number {
  return written ?? content
}
