import { holdCases } from '../hold-cases.js'

holdCases('part 3 of all pairs', ['--shard', '3/8'])
