/**
 * Applies skein's log size limit to a container only if the engine has no default `max-size`. The engine reveals its default only
 * on a created container, so the first container is inspected, and created again if it has no limit.
 */
import type Dockerode from 'dockerode'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import type { Assigned } from '../driver.js'
import type { Engine } from './engine.js'

export class LogBounds {
  readonly #engine: Engine
  readonly #oneByOne = limitConcurrency(1)
  /** Undefined until a container has shown the engine's default. */
  #isEngineBounded: boolean | undefined

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** Clears the cached result, because the engine may have restarted with other settings. */
  forget(): void {
    this.#isEngineBounded = undefined
  }

  /**
   * Creates a container whose spec sets no size limit for its `json-file` log, and resolves with its id. The callback is told
   * whether to use skein's limit (`own`) or the engine's default.
   */
  async create(create: (bounds: 'own' | 'engine') => Promise<string>, remove: (id: string) => Promise<void>): Promise<string> {
    const attempt = async (): Promise<string | undefined> => {
      const id = await create('engine')
      const { HostConfig } = await this.#engine.read<Dockerode.ContainerInspectInfo>(`/containers/${id}/json`)
      this.#isEngineBounded = isBounded(HostConfig.LogConfig?.Config)
      if (this.#isEngineBounded) return id
      await remove(id)
      return undefined
    }
    // Containers wait for the first response, so that only one of them is created twice.
    const first = await (this.#isEngineBounded === undefined
      ? this.#oneByOne(async () => (this.#isEngineBounded === undefined ? await attempt() : undefined))
      : undefined)
    return first ?? (this.#isEngineBounded ? await attempt() : undefined) ?? (await create('own'))
  }
}

/** Whether the task's log is a `json-file` whose size neither its spec nor another logging driver decides. */
export function leavesSizeOpen({ spec }: Assigned, engineDriver: string): boolean {
  const { driver = engineDriver, options } = spec.container?.logging ?? {}
  return spec.attach === undefined && driver === 'json-file' && engineDriver === driver && options?.['max-size'] === undefined
}

function isBounded(options: Readonly<Record<string, string>> | null | undefined): boolean {
  return Number.parseFloat(options?.['max-size'] ?? '') > 0
}
