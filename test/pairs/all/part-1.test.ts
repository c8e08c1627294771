import { holdCases } from '../hold-cases.js'

holdCases('part 1 of all pairs', ['--shard', '1/8'])
