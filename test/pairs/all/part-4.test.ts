import { holdCases } from '../hold-cases.js'

holdCases('part 4 of all pairs', ['--shard', '4/8'])
