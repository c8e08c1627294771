// instrumentation.js
export async function register() {
  if (process.env.NEXT_RUNTIME !== 'nodejs') return
  const [{ startJobs }, { stopOnSignal }] = await Promise.all([import('./lib/jobs.js'), import('./lib/stop.js')])
  if (process.env.NODE_ENV === 'production') await stopOnSignal()
  await startJobs()
}
