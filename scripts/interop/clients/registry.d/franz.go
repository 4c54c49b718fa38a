// Asks a registry with each kind of request of franz-go's pkg/sr. The argument is its URL.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/sr"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(found any, wanted string) {
	if fmt.Sprint(found) != wanted {
		log.Panicf("found %v, expected %s", found, wanted)
	}
}

func code(err error) int {
	var refusal *sr.ResponseError
	if !errors.As(err, &refusal) {
		log.Panicf("expected a refusal, found %v", err)
	}
	return refusal.ErrorCode
}

func main() {
	ctx, client := context.Background(), must(sr.NewClient(sr.URLs(os.Args[1])))
	expect(must(client.SupportedTypes(ctx)), "[AVRO PROTOBUF JSON]")
	expect(client.ResetCompatibility(ctx)[0].Err, "<nil>")
	inner := must(client.CreateSchema(ctx, "franz/inner", sr.Schema{Schema: `{"type":"fixed","name":"F","size":2}`}))
	uses := []sr.SchemaReference{{Name: "F", Subject: inner.Subject, Version: inner.Version}}
	outer := must(client.CreateSchema(ctx, "franz", sr.Schema{Schema: `["null","F"]`, References: uses}))
	expect(must(client.LookupSchema(ctx, "franz", outer.Schema)).ID, fmt.Sprint(outer.ID))
	expect(must(client.SchemaByID(ctx, outer.ID)).References, fmt.Sprint(uses))
	expect(must(client.SchemaTextByID(ctx, outer.ID)), `["null","F"]`)
	expect(must(client.SchemaTextByVersion(ctx, "franz", -1)), `["null","F"]`)
	expect(must(client.SchemaReferences(ctx, inner.Subject, 1))[0].Subject, "franz")
	expect(must(client.SchemaUsagesByID(ctx, inner.ID))[0].Subject, inner.Subject)
	expect(len(must(client.AllSchemas(sr.WithParams(ctx, sr.SubjectPrefix("franz"))))), "2")

	verdict := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), "franz", -1, sr.Schema{Schema: `"int"`}))
	expect(!verdict.Is && len(verdict.Messages) > 0, "true")
	expect(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, "franz")[0].Err, "<nil>")
	expect(client.Compatibility(ctx, "franz")[0].Level, "FULL")
	expect(client.ResetCompatibility(ctx, "franz")[0].Err, "<nil>")
	expect(code(client.Compatibility(ctx, "franz")[0].Err), "40408")

	expect(client.SetMode(ctx, sr.ModeImport, "imported")[0].Mode, "IMPORT")
	imported := must(client.CreateSchemaWithIDAndVersion(ctx, "imported", sr.Schema{Schema: `"bytes"`}, 5000, 7))
	expect([]int{imported.ID, imported.Version}, "[5000 7]")
	expect(client.ResetMode(ctx, "imported")[0].Err, "<nil>")

	expect(code(client.DeleteSchema(ctx, inner.Subject, 1, sr.SoftDelete)), "42206")
	expect(must(client.DeleteSubject(ctx, "franz", sr.SoftDelete)), "[1]")
	expect(must(client.SubjectVersions(sr.WithParams(ctx, sr.ShowDeleted), "franz")), "[1]")
	expect(must(client.DeleteSubject(ctx, "franz", sr.HardDelete)), "[1]")
	_, err := client.SchemaByID(ctx, outer.ID)
	expect(code(err), "40403")
}
