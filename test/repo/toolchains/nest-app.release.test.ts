/** Tests examples/nest-app with the real NestJS and its watcher: a reload during a job, a build, and a stop during a job. */
import t from 'tap'
import { testExampleApp } from './example-app.js'

await testExampleApp(t, {
  name: 'nest-app',
  handlerFile: 'src/database.module.ts',
  bill: (port, invoice) => fetch(`http://127.0.0.1:${port}/invoices/${invoice}`, { method: 'POST' }),
})
