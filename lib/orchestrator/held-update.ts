/** Explains why a running task is not updated when no node can take the new version. Pure. */
import { isTerminal, notReplacedWords, type Task } from '../model/task.js'
import { obstacleFor, summaryOf } from '../scheduler/index.js'
import type { View } from '../store/view.js'
import { freshnessOf } from './update.js'

/** Returns a human-readable reason, or undefined if the task is current or can be replaced. */
export function heldUpdate(view: View, task: Task): string | undefined {
  if (isTerminal(task.observed) || task.desired !== 'running' || task.node === undefined) return undefined
  const freshness = freshnessOf(view, task.service)
  if (freshness === undefined || freshness.isCurrent(task) || freshness.canReplace(task)) return undefined
  const obstacle = obstacleOf(view, task.service)
  return obstacle && `${notReplacedWords}: ${obstacle}`
}

/** Caches the last result until the tables change, because it is needed for each task of a service in turn. */
const latest = new WeakMap<View, { readonly key: string; readonly words: string | undefined }>()

function obstacleOf(view: View, id: string): string | undefined {
  const key = `${view.version} ${id}`
  const known = latest.get(view)
  if (known?.key === key) return known.words
  const service = view.service(id)
  const report = service && obstacleFor(view, service)
  const words = report && summaryOf(report)
  latest.set(view, { key, words })
  return words
}
