/**
 * Tests the warning that a peer gives when nodemon watches its data directory, where the peer's own writes would restart the app.
 * `settings` is nodemon's configuration.
 */
import t from 'tap'
import { nodemonWarning } from '../../../lib/peer/directory/nodemon.js'

t.test('a peer warns only if nodemon watches its files', async (t) => {
  const cases: readonly (readonly [isWarned: boolean, command: string, settings?: object, dir?: string])[] = [
    [true, 'node /app/node_modules/.bin/nodemon app.js'],
    [true, 'node nodemon/bin/nodemon.js --ignore database --watch . -e ts,json data.js'],
    [true, 'nodemon', { ignore: ['logs/*'], watch: ['src', 'data'] }],
    [false, 'node nodemon-demo/app.js'],
    [false, 'nodemon --ignore data/1/ app.js'],
    [false, "nodemon -i '*.json'"],
    [false, 'nodemon --watch ./src'],
    [false, 'nodemon', { ignore: ['logs', 'data/*'] }],
    [false, 'nodemon', { ext: 'js,ts' }],
    [false, 'nodemon', {}, '.skein/1'],
    [false, 'nodemon', {}, '../data'],
  ]
  for (const [isWarned, command, settings = {}, dir = 'data/1'] of cases) {
    const message = nodemonWarning({ dir, commands: ['sh -c node app.js', command], settings: JSON.stringify(settings) })
    t.equal(message?.includes('--ignore data/1/'), isWarned || undefined, `${command} ${JSON.stringify(settings)} ${dir}`)
  }
})
