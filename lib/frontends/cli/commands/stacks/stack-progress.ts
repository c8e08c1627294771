/** Prints the progress events and results of stack operations, such as a deploy or a rollback. */

import type { DeployResult, StackEvent } from '../../../../protocol/contract/stacks.js'
import type { LongCall } from '../../../../protocol/contract/waiting.js'
import { progressOptions } from '../../print/progress.js'
import { transferView } from '../../print/transfer-view.js'
import type { CliSession } from '../../session.js'

/** The lists of a deploy's result, each with the line that is printed for a name in it. */
const steps = {
  networksCreated: '+ network % created',
  secretsCreated: '+ secret % created',
  secretsUpdated: '~ secret % updated',
  configsCreated: '+ config % created',
  configsUpdated: '~ config % updated',
  created: '+ % created',
  updated: '~ % updated',
  recreated: '~ % recreated',
  unchanged: '= % unchanged',
  removed: '- % removed',
  secretsRemoved: '- secret % removed',
  configsRemoved: '- config % removed',
}

export function doneLines(result: DeployResult): readonly string[] {
  const { recreated = [] } = result
  const lists = { ...result, recreated, unchanged: result.unchanged.filter((name) => !recreated.includes(name)) }
  return Object.entries(steps).flatMap(([step, line]) => lists[step as keyof typeof steps].map((name) => line.replace('%', name)))
}

/**
 * Builds the options of a stack call, with an `onProgress` that prints its events.
 * @param onFailed Receives what a failed deploy has done.
 */
export function stackProgressOptions(session: CliSession, onFailed?: (result: DeployResult) => void): LongCall<StackEvent> {
  const { output } = session
  const call = progressOptions(session)
  const showTransfer = transferView(session)
  let endRepair: (() => void) | undefined
  const onProgress = (event: StackEvent): void => {
    switch (event.type) {
      case 'submitted':
        // From here on, the leader completes the deploy even if this command is interrupted.
        session.submittedStack = event.stack
        break
      case 'change':
        break // the result lists them
      case 'build':
        if (!output.options.quiet) output.quote(`${event.service} | ${event.line}`)
        break
      case 'transfer':
        showTransfer(`${event.service}: ${event.what}`, event.doneBytes, event.sizeBytes)
        break
      case 'halted': {
        const sofar = doneLines({ ...event.result, unchanged: [] }).join(', ') || 'nothing'
        const { rollbackTo } = event.result
        const [what, more] = rollbackTo === undefined ? ['deploy', ''] : ['rollback', ` with --to ${rollbackTo}`]
        output.print(`the ${what} stopped half way; confirmed so far: ${sofar}; the same command${more} resumes from here`)
        break
      }
      case 'restoring':
        // A failed deploy is restarting the services that it had stopped. The process should not exit until `restored`.
        endRepair = session.beginRepair()
        break
      case 'restored':
        endRepair?.()
        break
      case 'failed':
        onFailed?.(event.result)
        break
      default:
        call.onProgress(event)
    }
  }
  return { ...call, onProgress }
}
