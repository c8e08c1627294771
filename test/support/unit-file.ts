/** Parses a systemd unit file, so that tests can run a program with the unit's user and privileges. */
import { readFileSync } from 'node:fs'

/** The tests' sandbox has no accounts of its own, so these names map to fixed user and group ids. */
export const accounts: Readonly<Record<string, number>> = { skein: 4241, docker: 4242 }

export class UnitFile {
  readonly #settings = new Map<string, string>()

  constructor(file: string) {
    for (const [, key = '', value = ''] of readFileSync(file, 'utf8').matchAll(/^(\w+)=(.*)$/gm)) this.#settings.set(key, value)
  }

  words(key: string): readonly string[] {
    return this.#settings.get(key)?.split(' ') ?? []
  }

  get user(): number {
    return accounts[this.words('User')[0] ?? ''] ?? 0
  }

  /** The flags of `setpriv` that give a program the unit's user, groups and capabilities. */
  get rights(): readonly string[] {
    const groups = [this.user, ...this.words('SupplementaryGroups').map((name) => accounts[name])]
    const capabilities = this.words('AmbientCapabilities').map((name) => `+${name.slice('CAP_'.length).toLowerCase()}`)
    const sets = capabilities.length === 0 ? [] : ['inh', 'ambient'].map((set) => `--${set}-caps=${capabilities.join(',')}`)
    return [`--reuid=${this.user}`, `--regid=${this.user}`, `--groups=${groups.join(',')}`, ...sets]
  }
}
