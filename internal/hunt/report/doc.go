// Package report writes a self-contained HTML page that explains a run: which property was violated, when, by which
// replica, and what led to it. docs/testing/simulator.md describes each section of the page.
//
// A [Recorder] collects the run's trace events, and [Write] turns them into the page. The page can be read without
// JavaScript; its script adds stepping through the messages and logs.
//
// The same run always gives the same bytes: positions are computed with integers, and nothing depends on map order. The
// size of a page is bounded, and the page states what it omits.
package report
