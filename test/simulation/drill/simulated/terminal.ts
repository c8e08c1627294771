/**
 * Runs real `skein` CLI commands in-process against the simulated cluster. They come from `desk`, an extra host that no fault
 * affects, and their output goes to the event log.
 */

import { Command } from 'commander'
import { messageOf, SkeinError } from '../../../../lib/base/errors.js'
import { loadDeploys } from '../../../../lib/features/stacks/client.js'
import type { WithSession } from '../../../../lib/frontends/cli/command.js'
import { addVolumeCommands } from '../../../../lib/frontends/cli/commands/data/volume.js'
import { addNodeCommands } from '../../../../lib/frontends/cli/commands/node.js'
import { addJobCommands } from '../../../../lib/frontends/cli/commands/services/job.js'
import { addRolloutCommands } from '../../../../lib/frontends/cli/commands/services/rollout.js'
import { addServiceCommands } from '../../../../lib/frontends/cli/commands/services/service.js'
import { addStackCommands } from '../../../../lib/frontends/cli/commands/stacks/stack.js'
import { type DeployFlags, deployStack } from '../../../../lib/frontends/cli/commands/stacks/stack-deploy.js'
import type { CliDeps } from '../../../../lib/frontends/cli/deps.js'
import { createWithSession } from '../../../../lib/frontends/cli/with-session.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import type { Cluster } from '../../../../lib/protocol/contract/cluster.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import { clusterOver } from '../../../support/cluster-over.js'
import { callerOver } from './caller.js'
import { PeerLinks } from './peer-links.js'
import type { Site } from './site.js'

// Loaded in advance, because virtual time would keep advancing while a module is read from the disk.
await loadDeploys()

export interface Outcome {
  readonly isDone: boolean
  readonly error?: unknown
}

type AddCommands = (program: Command, withSession: WithSession, deps: CliDeps) => void

/** Building the whole parser would cost more than most commands. */
const commandGroups: Readonly<Record<string, AddCommands>> = {
  job: addJobCommands,
  node: addNodeCommands,
  rollout: addRolloutCommands,
  service: addServiceCommands,
  stack: addStackCommands,
  volume: addVolumeCommands,
}

export class Terminal {
  readonly caller: ControlCaller
  readonly cluster: Cluster
  readonly #sim: Site
  readonly #cli: CliDeps

  constructor(sim: Site) {
    const { clock, random } = sim.time
    const links = new PeerLinks(sim.network, { host: 'desk', node: 'operator', clock, owner: undefined })
    sim.network.open(links)
    this.#sim = sim
    this.caller = callerOver(links, random, new AbortController().signal)
    const cluster = Object.assign(clusterOver(this.caller, clock), { async [Symbol.asyncDispose]() {} })
    this.cluster = cluster as unknown as Cluster
    const write = (text: string | Uint8Array): void => {
      for (const line of String(text).split('\n').filter(Boolean)) sim.record(`  | ${line}`)
    }
    const sink = { write, ready: async () => undefined, isTTY: false, columns: undefined, rows: undefined }
    const used = { cwd: '/', env: { SKEIN_CONNECT: 'skein://' }, stdout: sink, stderr: sink, clock, random }
    this.#cli = { ...used, onSignal: () => () => undefined, connect: async () => cluster } as unknown as CliDeps
  }

  run(line: string): Promise<Outcome> {
    return this.#run(line, line.split(' '), commandGroups[line.replace(/ .*/, '')] as AddCommands)
  }

  deploy(stack: Stack, flags: DeployFlags): Promise<Outcome> {
    const line = `stack deploy shop ${flags.detach ? '--detach' : '--prune'}`
    return this.#run(line, [], (program, withSession) =>
      program.action(withSession((session) => deployStack(session, stack, flags))),
    )
  }

  async #run(line: string, args: readonly string[], add: AddCommands): Promise<Outcome> {
    const [sim, program] = [this.#sim, new Command().exitOverride().enablePositionalOptions()]
    let isDone = false
    const finish = (code: number): void => {
      isDone = code === 0
    }
    sim.record(`$ skein ${line}`)
    try {
      add(program, createWithSession(this.#cli, finish), this.#cli)
      await program.parseAsync(args, { from: 'user' })
      sim.record(`  ${isDone ? 'done' : 'failed'}`)
      return { isDone }
    } catch (error) {
      sim.record(`  failed: ${messageOf(error)}`)
      if (!(error instanceof SkeinError)) sim.checker.escaped(error)
      return { isDone: false, error }
    }
  }
}
