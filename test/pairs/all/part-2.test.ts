import { holdCases } from '../hold-cases.js'

holdCases('part 2 of all pairs', ['--shard', '2/8'])
