package machine

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// decodeState decodes a JSON snapshot into an initial state. The fields that the snapshot has are cleared first,
// because encoding/json would merge maps. Those that a later build has added keep their initial values, as they do on a
// replica that replays the whole log.
func decodeState(text []byte, hash uint64, state State) error {
	if v := reflect.ValueOf(state).Elem(); v.Kind() != reflect.Struct || values.EncodesItself(v.Type()) {
		v.SetZero()
	} else {
		var present map[string]json.RawMessage
		if err := json.Unmarshal(text, &present); err != nil {
			return err
		}
		clearPresent(v, present)
	}
	unknown := values.UnmarshalStrictly(text, state)
	if unknown == nil {
		return nil
	}
	if err := checkNothingLost(text, hash, newLike(state), unknown); err != nil {
		return err
	}
	return json.Unmarshal(text, state)
}

// checkNothingLost returns an error if the fields of a snapshot that the zero state known lacks hold data. During an
// upgrade a newer build may write such fields, but they are empty, and so do not count in its hash.
func checkNothingLost(text []byte, hash uint64, known State, unknown error) error {
	if err := json.Unmarshal(text, known); err != nil {
		return err
	}
	if hashOf(reflect.ValueOf(known).Elem()) != hash {
		return fmt.Errorf("data would be lost (%w); %s", unknown, lossAdvice)
	}
	return nil
}

const lossAdvice = "check that it belongs to this service, give a renamed field its old name in a json tag, and leave a new " +
	"field empty until its version is in effect. To remove a retired field, first run the earlier build, and take a " +
	"snapshot at each replica (kvctl snapshot) after Upgrade has emptied the field"

func clearPresent(v reflect.Value, present map[string]json.RawMessage) {
	for _, f := range values.FieldsOf(v.Type()) {
		if _, ok := present[f.Name]; f.Inline {
			clearPresent(v.Field(f.Index), present)
		} else if ok {
			v.Field(f.Index).SetZero()
		}
	}
}
