package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// envPrefix is the prefix of environment variables: --listen-peers is KVD_LISTEN_PEERS.
const envPrefix = "KVD_"

// These two flags cannot be set in the configuration file.
const (
	configFlag = "config"
	printFlag  = "print-config"
)

// loadSettings fills the flags that were not given from the environment, and the remaining ones from the configuration
// file.
func loadSettings(cmd *cobra.Command) error {
	flags := cmd.Flags()
	given := map[string]bool{}
	flags.Visit(func(f *pflag.Flag) { given[f.Name] = true })
	var errs []error
	for _, set := range os.Environ() {
		name, _, _ := strings.Cut(set, "=")
		if flag, ours := strings.CutPrefix(name, envPrefix); ours && flags.Lookup(strings.ReplaceAll(strings.ToLower(flag), "_", "-")) == nil {
			errs = append(errs, fmt.Errorf("%s: there is no such setting; kvd start --help lists them", name))
		}
	}
	flags.VisitAll(func(f *pflag.Flag) {
		name := envPrefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		text, ok := os.LookupEnv(name)
		if !ok || given[f.Name] || f.Name == "help" {
			return
		}
		given[f.Name] = true
		words := []string{text}
		if _, isList := f.Value.(pflag.SliceValue); isList {
			words = strings.Fields(text)
		}
		for _, one := range words {
			if err := f.Value.Set(one); err != nil {
				errs = append(errs, fmt.Errorf("%s=%s: %w", name, text, err))
			}
		}
	})
	if err := errors.Join(errs...); err != nil {
		return err
	}
	name, err := flags.GetString(configFlag)
	if err != nil || name == "" {
		return err
	}
	var file map[string]any
	if _, err := toml.DecodeFile(name, &file); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, key := range slices.Sorted(maps.Keys(file)) {
		f := flags.Lookup(key)
		if f == nil || key == configFlag || key == printFlag || key == "help" {
			return fmt.Errorf("%s: there is no setting %q; kvd start --help lists them", name, key)
		}
		if given[key] {
			continue
		}
		values, isList := file[key].([]any)
		if !isList {
			values = []any{file[key]}
		}
		for _, v := range values {
			if err := f.Value.Set(fmt.Sprint(v)); err != nil {
				return fmt.Errorf("%s: %s: %w", name, key, err)
			}
		}
	}
	return nil
}

// printSettings writes the effective settings, in the format of the configuration file.
func printSettings(cmd *cobra.Command, out io.Writer) error {
	settings := map[string]any{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		text := f.Value.String()
		switch v, isList := f.Value.(pflag.SliceValue); {
		case f.Name == configFlag || f.Name == printFlag || f.Name == "help" || text == "":
		case isList:
			settings[f.Name] = v.GetSlice()
		case f.Value.Type() == "bool":
			settings[f.Name] = text == "true"
		case strings.HasPrefix(f.Value.Type(), "uint"):
			settings[f.Name], _ = strconv.ParseUint(text, 10, 64) // formatted from a number
		default:
			settings[f.Name] = text
		}
	})
	return toml.NewEncoder(out).Encode(settings)
}
