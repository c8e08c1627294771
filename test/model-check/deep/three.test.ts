import { holdScope } from '../hold-scope.js'

holdScope('three', 3)
