/** The context in which the services of a Compose file are parsed. */

import type { Declarations } from '../../../../model/nodes/driver-abilities.js'
import type { InlineFiles } from '../inline-files.js'
import type { ParseContext } from '../parse-context.js'
import type { StackNetworks } from './networks.js'
import type { StackVolumes } from './volumes.js'

/** The file's top-level definitions, and the means to resolve variables and paths. */
export interface FileContext extends Omit<ParseContext, 'diagnostics'> {
  readonly stack: string
  /** The directory of the first file. */
  readonly dir: string
  /** The directory that `~` stands for. */
  readonly home: string | undefined
  /** Set for a stack that is given as text. */
  readonly inlineFiles?: InlineFiles | undefined
  readonly secrets: PayloadNames
  readonly configs: PayloadNames
  readonly networks: StackNetworks
  readonly volumes: StackVolumes
  /** What the drivers of the cluster declare. Without it, only the built-in drivers run images. */
  readonly drivers?: Declarations | undefined
  /** The keys of the services with `build` and a command that are containers, even if the file has no other. */
  readonly containers?: ReadonlySet<string> | undefined
}

/** Maps the name of a secret or config in the file to its name in the cluster. */
export type PayloadNames = ReadonlyMap<string, string>
