package lua

import (
	"bytes"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
)

// callSteps is what a command costs, apart from the size of its arguments and of its reply.
const callSteps = 50

// redisLibrary returns the table redis. The functions that control logging and replication do nothing.
func (v *VM) redisLibrary(L *lua.LState) *lua.LTable {
	ignore := func(*lua.LState) int { return 0 }
	library := v.library(L, map[string]lua.LGFunction{
		"call": func(L *lua.LState) int {
			result, failed := v.call(L)
			if failed {
				L.Error(result, 0)
			}
			return push(L, result)
		},
		"pcall": func(L *lua.LState) int {
			result, _ := v.call(L)
			return push(L, result)
		},
		"error_reply": v.replyFunction("err", func(text string) string {
			v.charge(stringBytes + len(text))
			text = strings.TrimPrefix(cString(text), "-")
			code, message, found := strings.Cut(text, " ")
			if !found {
				code, message = "ERR", text
			}
			return code + " " + strings.Trim(message, "\r\n")
		}),
		"status_reply": v.replyFunction("ok", func(text string) string { return text }),
		"sha1hex": func(L *lua.LState) int {
			if L.GetTop() != 1 {
				L.Error(v.tagged(L, "err", "ERR wrong number of arguments"), 0)
			}
			text, _ := toText(L.Get(1))
			v.charge(3*stringBytes + len(text))
			v.step(len(text) / 16)
			return push(L, lua.LString(SHA([]byte(text))))
		},
		"setresp": func(L *lua.LState) int {
			version := checkInt(L, 1)
			if version != 2 && version != 3 {
				L.RaiseError("RESP version must be 2 or 3.")
			}
			v.resp3 = version == 3
			return 0
		},
		"replicate_commands": func(L *lua.LState) int { return push(L, lua.LTrue) },
		"log":                ignore, "debug": ignore, "set_repl": ignore,
	})
	for name, n := range map[string]int{"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": 3, "REDIS_VERSION_NUM": 0x070000} {
		library.RawSetString(name, lua.LNumber(n))
	}
	library.RawSetString("REDIS_VERSION", lua.LString("7.0.0"))
	return library
}

// replyFunction returns redis.error_reply or redis.status_reply.
func (v *VM) replyFunction(field string, convert func(string) string) lua.LGFunction {
	return func(L *lua.LState) int {
		text, ok := L.Get(1).(lua.LString)
		if !ok || L.GetTop() != 1 {
			return push(L, v.tagged(L, "err", "ERR wrong number or type of arguments"))
		}
		return push(L, v.tagged(L, field, lua.LString(convert(string(text)))))
	}
}

// tagged returns a table with one field, which is how Lua represents a status or an error.
func (v *VM) tagged(L *lua.LState, field string, text lua.LString) *lua.LTable {
	v.charge(tableBytes + smallBytes + entryBytes)
	t := L.CreateTable(0, 1)
	t.RawSetString(field, text)
	return t
}

// call executes the command in the arguments, and returns its reply.
func (v *VM) call(L *lua.LState) (result lua.LValue, failed bool) {
	v.step(callSteps + 4*L.GetTop())
	if L.GetTop() == 0 {
		return v.tagged(L, "err", "ERR Please specify at least one argument for this redis lib call"), true
	}
	args := make([][]byte, L.GetTop())
	for i := range args {
		var text string
		switch arg := L.Get(i + 1).(type) {
		case lua.LString:
			text = string(arg)
		case lua.LNumber:
			text = formatNumber(float64(arg), 17)
		default:
			return v.tagged(L, "err", "ERR Lua redis lib command arguments must be strings or integers"), true
		}
		v.charge(stringBytes + len(text))
		args[i] = []byte(text)
	}
	reply, err := v.request.Call(args)
	if err != nil {
		v.abort(err)
	}
	result, _ = v.readReply(L, reply)
	return result, reply[0] == '-'
}

// readReply converts the first reply in b, which is valid RESP2, to Lua.
func (v *VM) readReply(L *lua.LState, b []byte) (value lua.LValue, rest []byte) {
	line, rest, _ := bytes.Cut(b[1:], []byte("\r\n"))
	switch b[0] {
	case '+':
		return v.tagged(L, "ok", v.copyOf(line)), rest
	case '-':
		return v.tagged(L, "err", v.copyOf(line)), rest
	}
	n, _ := resp.ParseInt(line)
	switch {
	case b[0] == ':':
		return lua.LNumber(n), rest
	case n < 0 && v.resp3:
		return lua.LNil, rest
	case n < 0:
		return lua.LFalse, rest
	case b[0] == '$':
		return v.copyOf(rest[:n]), rest[n+2:]
	}
	v.charge(tableBytes)
	t := L.CreateTable(int(n), 0)
	for i := range int(n) {
		value, rest = v.readReply(L, rest)
		v.appendTo(L, t, i, value)
	}
	return t, rest
}

// replyOverhead is charged for each part of a reply. Its bytes count twice, because the reply grows by copying.
const replyOverhead = 48

// reply converts the result of a script to a reply.
func (v *VM) reply(L *lua.LState, value lua.LValue, out *resp.Reply, depth int) {
	v.step(1)
	v.charge(replyOverhead)
	switch value := value.(type) {
	case lua.LString:
		v.charge(2 * len(value))
		out.Text(string(value))
	case lua.LNumber:
		out.Int(toInt64(float64(value)))
	case lua.LBool:
		switch {
		case v.resp3 && out.V3:
			out.Bytes = append(out.Bytes, '#', value.String()[0], '\r', '\n')
		case bool(value):
			out.Int(1)
		case v.resp3:
			out.Int(0)
		default:
			out.Null()
		}
	case *lua.LTable:
		if depth == nestingMax {
			out.Error("ERR reached lua stack limit")
		} else if !v.replyTagged(L, value, out, depth) {
			length := 0
			for element(value, length+1) != lua.LNil {
				length++
			}
			out.Array(length)
			for i := range length {
				v.reply(L, element(value, i+1), out, depth+1)
			}
		}
	default:
		out.Null()
	}
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// replyTagged converts a table that stands for an error, a status or a type of RESP3. It returns false for an array.
func (v *VM) replyTagged(L *lua.LState, t *lua.LTable, out *resp.Reply, depth int) bool {
	if text, ok := t.RawGetString("err").(lua.LString); ok {
		v.charge(3 * len(text))
		out.Error(cString(string(text)))
		return true
	}
	if text, ok := t.RawGetString("ok").(lua.LString); ok {
		v.charge(3 * len(text))
		out.Status(oneLine.Replace(cString(string(text))))
		return true
	}
	if n, ok := t.RawGetString("double").(lua.LNumber); ok {
		if text := formatNumber(float64(n), 17); out.V3 {
			out.Bytes = append(out.Bytes, ","+text+"\r\n"...)
		} else {
			out.Text(text)
		}
		return true
	}
	if digits, ok := t.RawGetString("big_number").(lua.LString); ok {
		v.charge(4 * len(digits))
		if text := oneLine.Replace(string(digits)); out.V3 {
			out.Bytes = append(out.Bytes, "("+text+"\r\n"...)
		} else {
			out.Text(text)
		}
		return true
	}
	if verbatim, ok := t.RawGetString("verbatim_string").(*lua.LTable); ok {
		format, ok1 := verbatim.RawGetString("format").(lua.LString)
		if text, ok2 := verbatim.RawGetString("string").(lua.LString); ok1 && ok2 {
			v.charge(3*len(text) + len(format))
			if begin := len(out.Bytes); out.V3 {
				out.Text(string((format + "   ")[:3] + ":" + text))
				out.Bytes[begin] = '='
			} else {
				out.Text(string(text))
			}
			return true
		}
	}
	members, isMap := t.RawGetString("map").(*lua.LTable)
	if !isMap {
		if members, _ = t.RawGetString("set").(*lua.LTable); members == nil {
			return false
		}
	}
	count, begin := 0, len(out.Bytes)
	for range v.fields(L, members) {
		count++
	}
	if isMap {
		out.Map(count)
	} else {
		out.Array(count)
		if out.V3 {
			out.Bytes[begin] = '~'
		}
	}
	for key, value := range v.fields(L, members) {
		v.reply(L, key, out, depth+1)
		if isMap {
			v.reply(L, value, out, depth+1)
		}
	}
	return true
}
