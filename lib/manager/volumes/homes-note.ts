/** What `task why` says about a task's bound data. Pure. */
import type { Task } from '../../model/task.js'
import { bindCommand, dataWords, unknownNode } from '../../model/volume.js'
import { homesFor } from '../../scheduler/index.js'
import { homesOfTask } from '../../store/nouns/volume/queries.js'
import type { View } from '../../store/view.js'

/** Names the homes that `reason` does not, and gives a task that waits for its data's node the ways out. */
export function homesNote(view: View, task: Task, reason: string): string {
  const isPending = task.observed === 'pending'
  const homes = isPending ? homesFor(view, task) : homesOfTask(view, task)
  const notes = homes
    .filter(({ volume }) => !reason.includes(dataWords(volume)))
    .map(({ volume, nodeName }) => `; its ${dataWords(volume)} is on ${nodeName}`)
  const away = homes.find(({ node }) => view.node(node)?.state !== 'ready' || view.node(node)?.availability !== 'active')
  const stuck = away ?? homes.find(({ node }) => node !== homes[0]?.node)
  if (!isPending || stuck === undefined) return notes.join('')
  if (stuck.node === unknownNode)
    return `${notes.join('')}; the backup does not say where the data is: name its node with \`${bindCommand(stuck.volume)}\`, with --empty to start without it`
  const first = away === undefined ? '' : `bring ${away.nodeName} back, or `
  const command = bindCommand(stuck.volume, away === undefined ? homes[0]?.nodeName : undefined)
  return `${notes.join('')}; ${first}copy the data and run \`${command}\`, with --empty to start without it`
}
