/** Leaves out the tasks that fail their probes. If every task fails, the check may be at fault, so all stay in use. */
export function preferHealthy<T>(tasks: readonly T[], isFailing: (task: T) => boolean | undefined): readonly T[] {
  const healthy = tasks.filter((task) => !isFailing(task))
  return healthy.length > 0 ? healthy : tasks
}
