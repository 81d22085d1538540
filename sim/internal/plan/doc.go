// Package plan holds the vocabulary that the simulator shares with its public packages scenario and workload, and that
// users do not need: the enumerations behind a scenario's names and weights, and helpers for drawing decisions.
//
// The values and names of the enumerations appear in scenario files, decision streams and trace hashes. Append to them,
// and never reorder them.
package plan
