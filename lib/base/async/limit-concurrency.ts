import { Semaphore } from './semaphore.js'

/** Returns a function that runs at most `concurrency` jobs at a time, in order of arrival. */
export function limitConcurrency(concurrency: number): <T>(job: () => Promise<T>) => Promise<T> {
  const semaphore = new Semaphore(concurrency)
  return (job) => semaphore.pass(job)
}
