// Package lint checks the rules of this module: which package may import which, what the deterministic packages must not
// do, how code is written, and that the documentation matches the code. Each failure names the place and the remedy.
package lint

// To regenerate the manual's pictures
//
// For docs/testing/report.png, run the commands for B072 in docs/testing/simulator.md, and then:
//
//	chromium --headless --hide-scrollbars --window-size=1100,885 --screenshot=docs/testing/report.png \
//		"file://$PWD/simrun-out/B072-seed-1/small/report.html"
//	pngquant --force --strip --nofs --output docs/testing/report.png 64 docs/testing/report.png
//
// For docs/operating/status.png, do the same with a window of 1100,850, on the page of a kvd dev that runs kvctl bench and
// has lost its leader.
